/** The keys for callbacks and other scripts, in the local file or in `/config`. */
import * as z from 'zod';
import { optionalText } from './values.ts';

const callback = (when: string) =>
  optionalText('a command line').meta({ description: `Program to run ${when}.` });

const callbacksSchema = z
  .looseObject(
    {
      on_start: callback('when PostgreSQL has started'),
      on_stop: callback('when PostgreSQL has stopped'),
      on_restart: callback('when PostgreSQL was restarted'),
      on_role_change: callback('after a promotion or demotion, instead of on_start or on_restart'),
      on_reload: callback('when new settings have been applied'),
    },
    { error: 'a map' },
  )
  .meta({
    description:
      'Programs run on state changes as COMMAND ACTION ROLE SCOPE, without a shell. They run in the background, except that an exiting daemon waits for on_stop. A new callback kills the previous one if it is still running.',
  });

export const scripts = {
  pre_promote: optionalText('a command line').meta({
    description:
      'Program run before promotion, without a shell. Unless it exits with 0 within tenure.script_timeout, the member releases the leader key and stays out of the leader race for ttl (up to 3 s longer if ttl is below 8 s).',
  }),
  before_stop: optionalText('a command line').meta({
    description:
      'Program run before a fast shutdown, without a shell. It is killed after tenure.script_timeout. The shutdown proceeds regardless of its exit code.',
  }),
  callbacks: callbacksSchema.optional(),
};
