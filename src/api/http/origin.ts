/** Detects requests that a browser sends for a page of another origin (cross-site request forgery). */
import type { IncomingHttpHeaders } from 'node:http';

/** The dashboard sends this with its writes. */
export const DASHBOARD_HEADER = 'tenure-dashboard';

/** @param responseHeaders the configured extra headers, with lower-case names */
export function isCrossOrigin(
  request: IncomingHttpHeaders,
  responseHeaders: Readonly<Record<string, string>>,
): boolean {
  const { origin, host, 'sec-fetch-site': site } = request;
  const allowed = responseHeaders['access-control-allow-origin']?.trim();
  // Any page can obtain the origin "null" with a sandboxed frame.
  const allowsAnyone = allowed === '*' || allowed === 'null';
  if (origin !== undefined && origin === allowed && !allowsAnyone) return false;
  if (site !== undefined) return site !== 'same-origin' && site !== 'none';
  // Browsers omit Sec-Fetch-Site over plain HTTP, but send Origin with every write.
  if (origin === undefined || hasHost(origin, host)) return false;
  // A proxy may have rewritten Host. A foreign page can set the next two headers only if a preflight permits it.
  if (allowsAnyone && 'access-control-allow-headers' in responseHeaders) return true;
  const forwardedHost = String(request['x-forwarded-host'] ?? '').split(',')[0];
  return request[DASHBOARD_HEADER] === undefined && !hasHost(origin, forwardedHost);
}

function hasHost(origin: string, host = ''): boolean {
  const url = URL.parse(origin);
  if (url === null || url.host === '') return false;
  return URL.parse(`${url.protocol}//${host.trim()}`)?.host === url.host;
}
