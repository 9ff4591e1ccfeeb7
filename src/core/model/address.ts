/** Writes an address as URLs and messages have it. Without brackets, the port would read as the end of an IPv6 address. */

export function bracketed(host: string): string {
  return host.includes(':') && !host.startsWith('[') ? `[${host}]` : host;
}

export function hostPort(host: string, port: number): string {
  return `${bracketed(host)}:${port}`;
}
