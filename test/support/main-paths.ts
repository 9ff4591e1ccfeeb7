/** The real-server tests that `npm test` runs. `npm run test:all` adds the others. */
export const MAIN_PATHS = [
  'test/e2e/cluster/crash.real.test.ts',
  'test/e2e/cluster/operations.real.test.ts',
  'test/e2e/cluster/synchronous.real.test.ts',
  'test/e2e/cluster/failsafe.real.test.ts',
  'test/e2e/cluster/haproxy.real.test.ts',
  'test/e2e/daemon/etcd-unreachable.real.test.ts',
  'test/e2e/daemon/running.real.test.ts',
  'test/ctl/program.real.test.ts',
  'test/postgres/life.real.test.ts',
  'test/store/etcd/etcd.real.test.ts',
];
