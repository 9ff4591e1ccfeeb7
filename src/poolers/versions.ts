/** What differs between the versions of PgBouncer. Pure. */
import { hasBehavior } from '../base/program-versions.ts';
import type { Row } from '../postgres/sql/session.ts';

/** The condition of CVE-2026-107349, from the release notes of 1.26.1. @param config SHOW CONFIG */
export function canHangBeforeLogin(version: string, config: Row): boolean {
  const ignored = config.ignore_startup_parameters?.split(/[\s,]+/).filter(Boolean) ?? [];
  const isAffected = hasBehavior('hangsBeforeLogin', version);
  return isAffected && ignored.length > 0 && !ignored.includes('options');
}
