/** What changes in a report while this machine reaches no quorum of etcd. Pure. */
import { type Facts, type Finding, step } from './facts.ts';

const WRITES_TO_ETCD =
  /^(sudo )?tenurectl (.* )?(member remove|edit-config|switchover|failover|pause|resume|drain|undrain|rotate|rolling-restart|secret set)( |$)/;

/** Only known of the etcd that `init` set up. */
export function lacksQuorum({ ownEtcd, status }: Facts): boolean {
  const isRead = status.known && status.value.etcd.reachable;
  return ownEtcd?.known === true && ownEtcd.value?.quorum === false && !isRead;
}

/** The quorum may exist, and reject this machine's certificate. */
export function isLockedOut(facts: Facts): boolean {
  const { rotation, status } = facts;
  const machines = (rotation?.known && rotation.value?.lockedOut) || [];
  return (
    lacksQuorum(facts) && machines.some(({ name }) => !status.known || name === status.value.source)
  );
}

/** Ends a remedy before its first step that would fail. The later steps may depend on that one. */
export function withPossibleSteps<T extends Finding>(facts: Facts, finding: T): T {
  const { status, leader } = facts;
  const lacksEtcd =
    lacksQuorum(facts) || (status.known && !status.value.etcd.reachable && !leader.known);
  if (!lacksEtcd) return finding;
  const first = finding.remedy.findIndex(({ command }) => WRITES_TO_ETCD.test(command ?? ''));
  if (first < 0) return finding;
  const later = step('Run doctor again once etcd has a quorum.');
  return { ...finding, remedy: [...finding.remedy.slice(0, first), later] };
}
