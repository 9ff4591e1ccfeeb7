/**
 * Shows the tag `noloadbalance` as the setting `tenure.noloadbalance` of PostgreSQL, for clients that ask no daemon.
 * A drain and other collation versions set that tag too.
 */
import { Background } from '../base/background.ts';
import { applyTemporarySettings } from '../postgres/conf/reconfigure.ts';
import type { Parts } from '../postgres/parts.ts';
import type { Status } from '../status/status.ts';

export function showNoloadbalance(status: Status, parts: Parts): void {
  const { temporary } = parts.configuration;
  // The damage watch applies the temporary settings that are still due in its next round, and reports a failure.
  const background = new Background(parts.clock, () => undefined);
  const follow = (): void => {
    const { noloadbalance } = status.snapshot().settings.tags;
    if (noloadbalance === temporary.noloadbalance) return;
    temporary.set('noloadbalance', noloadbalance);
    background.start('show noloadbalance', 0, () => applyTemporarySettings(parts));
  };
  follow();
  status.onChange(follow);
}
