/** The build and the daemon must agree on where a rendered page of the manual is. */

/**
 * The name of a page's file in dist/dashboard. It has no slash, so no request can name a file in another folder.
 * @param page such as `docs/incidents/etcd-down.md`
 */
export function builtPageName(page: string): string {
  return `manual.${page.replaceAll('/', '.')}.html`;
}
