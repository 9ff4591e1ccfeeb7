/** What differs between the versions of PgBouncer. Pure. */
import type { Row } from '../postgres/sql/session.ts';

export function isAtLeast(version: string, least: string): boolean {
  const own = version.split('.').map(Number);
  const differences = least.split('.').map((part, at) => (own[at] ?? 0) - Number(part));
  return (differences.find((one) => one !== 0) ?? 0) >= 0;
}

/** The condition of CVE-2026-107349, from the release notes of 1.26.1. @param config SHOW CONFIG */
export function canHangBeforeLogin(version: string, config: Row): boolean {
  const ignored = config.ignore_startup_parameters?.split(/[\s,]+/).filter(Boolean) ?? [];
  const isAffected = isAtLeast(version, '1.20') && !isAtLeast(version, '1.26.1');
  return isAffected && ignored.length > 0 && !ignored.includes('options');
}
