/**
 * results.mjs again REPORT: the failed files, if they are few and all of them may be retried; otherwise nothing.
 * results.mjs sum STATUS CONTAINERS REPORT...: what every part of `.ci/run` has found, and the last line, `N passed, N failed`.
 * It names every file with skipped tests, and a skip without a reason fails.
 */
import { readFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';

/** More than this is no coincidence. */
const MOST_AGAIN = 3;

const [command, ...args] = process.argv.slice(2);

function read(name) {
  try {
    return readFileSync(name, 'utf8');
  } catch {
    return undefined;
  }
}

const linesOf = (name) => (read(name) ?? '').split('\n').filter(Boolean);

/** undefined: vitest did not get as far as a report, or it was cut off while it was written. */
function reportOf(name) {
  try {
    return JSON.parse(read(name));
  } catch {
    return undefined;
  }
}

/** The tests may have run in a copy of the checkout. */
const pathOf = ({ name }) => name.slice(name.lastIndexOf('/test/') + 1);
const hasFailed = ({ status }) => status === 'failed';
const failedFiles = (report) => (report?.testResults ?? []).filter(hasFailed);

/** Vitest fails because of them, whatever becomes of the tests (test/support/outside-errors.ts). */
const errorsOutside = (name) => linesOf(`${name}.errors`);

/** Written by test/support/retries.ts. Without that file nothing is retried. */
const harmless = (name) => linesOf(`${name}.harmless`);

/** Only real servers depend on the machine's load; everything else gives the same result each time. */
function again(reportFile) {
  if (errorsOutside(reportFile).length > 0) return [];
  const names = failedFiles(reportOf(reportFile)).map(pathOf);
  const retried = names
    .filter((name) => /\.(real|container)\.test\.ts$/.test(name))
    .filter((name) => harmless(reportFile).includes(name));
  return retried.length === names.length && names.length <= MOST_AGAIN ? names : [];
}

/** A file that could not be loaded, or whose hooks failed, has no failed test of its own. */
function failuresIn(file) {
  const { message, assertionResults } = file;
  const tests = assertionResults.filter(hasFailed);
  const causes = tests.length > 0 ? tests : [{ fullName: 'the file', failureMessages: [message] }];
  return causes.map(({ fullName, failureMessages }) => {
    const why = String(failureMessages[0]).split('\n').slice(0, 6).join('\n    ');
    return `${pathOf(file)}: ${fullName}\n    ${why}`;
  });
}

/** Written by test/support/skips.ts. Without that file, the report's skipped tests have no reason. */
function skipsOf(name) {
  const unexplained = (file) =>
    file.assertionResults
      .filter(({ status }) => status !== 'passed' && status !== 'failed')
      .map(({ fullName }) => ({ file: pathOf(file), test: fullName, reason: null }));
  return reportOf(`${name}.skips`) ?? (reportOf(name)?.testResults ?? []).flatMap(unexplained);
}

/** For a file that ran twice, the second try counts. */
function finalSkipsOf(name) {
  const repeated = (reportOf(`${name}.again`)?.testResults ?? []).map(pathOf);
  const once = skipsOf(name).filter(({ file }) => !repeated.includes(file));
  return [...once, ...skipsOf(`${name}.again`)].map((one) => ({ ...one, suite: basename(name) }));
}

/** Prints one line for each file and reason. @returns the failures */
function reportSkips(skips) {
  const groups = new Map();
  for (const skip of skips.filter(({ reason }) => reason)) {
    const key = JSON.stringify([skip.suite, skip.file, skip.reason]);
    groups.set(key, [...(groups.get(key) ?? []), skip]);
  }
  for (const [{ suite, file, test, reason }, ...others] of groups.values()) {
    const what = others.length > 0 ? `${others.length + 1} tests` : test;
    console.log(`SKIPPED ${file} (${suite ? `${suite}: ` : ''}${what}): ${reason}`);
  }
  return skips
    .filter(({ reason }) => !reason)
    .map(({ file, test }) => `${file}: skipped without a declared reason: ${test}`);
}

function sum(status, containers, ...reports) {
  let passed = 0;
  const failures = [];
  // Written by scripts/ci/plan.ts.
  const skips = skipsOf(join(dirname(containers), 'absent'));
  const count = (name) => {
    skips.push(...finalSkipsOf(name));
    const second = reportOf(`${name}.again`);
    const report = reportOf(name);
    for (const error of [...errorsOutside(name), ...errorsOutside(`${name}.again`)])
      failures.push(`outside of any test: ${error}`);
    if (report === undefined) {
      failures.push(`${name}: no report`);
      return { numPassedTests: 0 };
    }
    const repeated = new Map((second?.testResults ?? []).map((one) => [pathOf(one), one]));
    passed += report.numPassedTests;
    for (const one of failedFiles(report)) {
      const found = failuresIn(one);
      const other = repeated.get(pathOf(one));
      if (other === undefined || !harmless(name).includes(pathOf(one))) failures.push(...found);
      else if (hasFailed(other)) {
        failures.push(...found);
        for (const failure of failuresIn(other)) console.log(`AT THE SECOND TRY ${failure}`);
      } else {
        passed += found.length;
        for (const failure of found) console.log(`PASSED ONLY AT THE SECOND TRY ${failure}`);
      }
    }
    return report;
  };
  const checked = [...reports, join(dirname(containers), 'run')];
  for (const line of checked.flatMap((name) => linesOf(`${name}.checks`))) {
    if (line.startsWith('SKIPPED ')) console.log(line);
    else if (!line.endsWith(' passed')) failures.push(line);
    else passed += 1;
    if (/ at the second try, .* passed$/.test(line)) console.log(`PASSED ONLY ${line}`);
  }
  for (const name of reports)
    console.log(`${basename(name)}: ${count(name).numPassedTests} passed`);
  const unavailable = read(`${containers}.unavailable`);
  if (unavailable !== undefined)
    console.log(`container tests: NOT RUN, Docker cannot run here: ${unavailable.trim()}`);
  failures.push(...reportSkips(skips));
  if (status !== '0' && failures.length === 0) failures.push(`a part ended with status ${status}`);
  // Named below everything else: the end of a long output is what is read first, or kept at all.
  for (const failure of failures) console.log(`FAILED ${failure}`);
  console.log(`${passed} passed, ${failures.length} failed`);
  process.exitCode = failures.length === 0 ? 0 : 1;
}

if (command === 'again') {
  for (const name of again(args[0])) console.log(name);
} else sum(...args);
