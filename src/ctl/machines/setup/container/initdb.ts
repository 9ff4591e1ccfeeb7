/** Lets a new cluster's bootstrap run deploy/containers/initdb.sh, for POSTGRES_USER and the like. */
import { clock } from '../../../../base/clock.ts';
import { hbaRules } from '../../../../machines/daemon/config.ts';
import { editYaml, type Machine, readDocument } from '../../../../machines/settings.ts';
import { failureOf, run } from '../../../../postgres/exec/run.ts';
import type { Step } from '../../../../procedures/step-list.ts';

const SCRIPT = '/usr/lib/tenure/containers/initdb.sh';

async function runScript(action: 'check' | 'save' | 'forget'): Promise<string> {
  const result = await run({ file: SCRIPT, args: [action], clock, cwd: '/', own: true });
  if (result.exitCode !== 0) throw new Error(result.stderr.trim() || failureOf(result));
  return result.stdout.trim();
}

/** @returns the role that gets POSTGRES_PASSWORD, or ''. @throws Error names the variable or script at fault */
export const checkInitdb = (): Promise<string> => runScript('check');

export const forgetInitdb = (): Promise<string> => runScript('forget');

/** Extends the step that writes main.yml. The variables are saved for the script, because the services do not get them. */
export function withInitdb(step: Step, { layout, cluster }: Machine): Step {
  const extended = async (): Promise<void> => {
    const role = await runScript('save');
    await step.run();
    const config = await readDocument(layout.tenure);
    if (!config?.has('bootstrap') || config.hasIn(['bootstrap', 'post_bootstrap'])) return;
    const hba = hbaRules(cluster, {}).map((rule) => rule.replace(/ peer$/, '$& map=container'));
    await editYaml(layout.tenure, {
      'bootstrap.post_bootstrap': `${SCRIPT} machine`,
      // For docker exec … psql -U.
      ...(role !== '' && {
        'bootstrap.dcs.postgresql.pg_hba': hba,
        'bootstrap.dcs.postgresql.pg_ident': [
          'container postgres postgres',
          'container postgres all',
        ],
      }),
    });
  };
  return { ...step, run: extended };
}
