/** Links in the manual, and references to the manual from the code, lead somewhere. */
import { existsSync, globSync, readFileSync, statSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { describe, expect, it } from 'vitest';

interface Reference {
  readonly file: string;
  readonly target: string;
}

const root = resolve(import.meta.dirname, '../..');

function files(...patterns: string[]): string[] {
  return globSync(patterns, { cwd: root, exclude: ['deploy/containers/secrets'] }).filter((file) =>
    statSync(join(root, file)).isFile(),
  );
}

/** A page is read without its code blocks, where `#` starts a comment and not a heading. */
function text(file: string): string {
  const content = readFileSync(join(root, file), 'utf8');
  return file.endsWith('.md') ? content.replace(/^ *```[\s\S]*?^ *```/gm, '') : content;
}

/** The anchors that GitHub derives from a page's headings. */
function anchors(page: string): string[] {
  return (text(page).match(/(?<=^#+ ).+/gm) ?? []).map((heading) =>
    heading
      .toLowerCase()
      .replace(/[^\p{L}\p{N} _-]/gu, '')
      .replaceAll(' ', '-'),
  );
}

function references(sources: string[], pattern: RegExp): Reference[] {
  return sources.flatMap((file) =>
    (text(file).match(pattern) ?? []).map((target) => ({ file, target })),
  );
}

function isBroken({ target }: Reference): boolean {
  const [path = '', anchor] = target.split('#');
  return !existsSync(join(root, path)) || (anchor !== undefined && !anchors(path).includes(anchor));
}

const pages = files('*.md', 'docs/**/*.md');
const links = references(pages, /(?<=\]\()(?![a-z]+:)[^)\s]+/g).map(({ file, target }) => ({
  file,
  target: target.startsWith('#') ? file + target : join(dirname(file), target),
}));

describe('the manual', () => {
  it('has relative links and anchors that resolve', () => {
    expect(links).not.toEqual([]);
    expect(links.filter(isBroken)).toEqual([]);
  });

  it('has every page listed in its contents', () => {
    const listed = links
      .filter(({ file }) => file === 'docs/README.md')
      .map(({ target }) => target);
    expect(pages.filter((page) => !listed.includes(page)).sort()).toEqual([
      'README.md',
      'docs/README.md',
    ]);
  });

  it('names source files that exist', () => {
    const named = references(pages, /(?<=`)(?:src|test|scripts|deploy)\/[\w./@-]+(?=`)/g);
    expect(named).not.toEqual([]);
    expect(named.filter(isBroken)).toEqual([]);
  });

  it('has every page that the code and the deployment files refer to', () => {
    const sources = files('{src,bin,deploy,scripts}/**', '*.{yml,yaml}', 'Dockerfile');
    const named = references(sources, /\bdocs\/[\w./-]+\.(?:md|jsonl?)(?:#[\w-]+)?/g);
    expect(named).not.toEqual([]);
    expect(named.filter(isBroken)).toEqual([]);
  });
});

/** Every alert of 0.2.0 links to its section. Later releases have the same sections on another page, and one more. */
const ALERTS =
  `alldown archivefailing backupfailing backupoverdue etcdunreachable failoveroccurred memberdown
  multipleprimaries nofailovercandidate nosynchronousstandby primarydown replicationlag restoreimpossible
  restorelimited scrapemisconfigured slotfillingdisk slowleaserenewals`.split(/\s+/);

/**
 * The links below docs/ in the messages, alerts and configuration files of all releases. A heading that a message
 * quotes is written as an anchor. Add the links of each new release, and remove none.
 */
const PRINTED_LINKS = [
  ...`configuration.md containers.md metrics.md operations.md reliability.md
    design/guarantees.md design/state-files.md reference/configuration.md
    guide/backups.md guide/connecting.md guide/containers.md guide/deployment.md guide/docker-hosts.md
    guide/failover.md guide/fast-takeover.md guide/installation.md#system-updates guide/kubernetes.md
    guide/major-upgrade.md guide/migrating-from-patroni.md guide/monitoring.md#tenurefinding
    guide/operations.md#replacing-the-data-in-place guide/pgbouncer.md guide/postgres-image.md
    guide/replication-slots.md guide/restoring.md#if-the-data-directory-cannot-be-renamed
    guide/restoring.md#new-addresses guide/restoring.md#replacing-your-own-etcd guide/routing.md
    guide/troubleshooting.md guide/upgrading.md`.split(/\s+/),
  ...ALERTS.flatMap((name) => [
    `guide/alerts.md#tenure${name}`,
    `guide/monitoring.md#tenure${name}`,
  ]),
];

/** Messages of the form `see "Backups" in the manual`. A guide's heading must begin with that word. */
const PRINTED_HEADINGS = ['Backups', 'Notifications', 'Recovering'];

describe('a link of an earlier release', () => {
  const movedFile = 'scripts/site/vitepress/moved.json';
  const moved = JSON.parse(text(movedFile)) as Record<string, string>;

  /** The site's redirect keeps the link's anchor. */
  function redirected(link: string): string {
    const [page = '', anchor] = link.split('#');
    const target = moved[page.replace(/\.md$/, '')];
    if (target === undefined) return link;
    return anchor === undefined ? target : `${target.split('#')[0]}#${anchor}`;
  }

  it('leads to its page and section, if need be by a redirect', () => {
    const printed = PRINTED_LINKS.map((link) => ({
      file: link,
      target: redirected(`docs/${link}`),
    }));
    expect(printed.filter(isBroken)).toEqual([]);
  });

  it('finds the heading that it quotes without a page', () => {
    const firstWords = files('docs/guide/*.md')
      .flatMap(anchors)
      .map((anchor) => anchor.split('-')[0]);
    expect(PRINTED_HEADINGS.filter((one) => !firstWords.includes(one.toLowerCase()))).toEqual([]);
  });

  it('is redirected to a section that exists', () => {
    const targets = Object.values(moved).map((target) => ({ file: movedFile, target }));
    expect(targets.filter(isBroken)).toEqual([]);
  });
});
