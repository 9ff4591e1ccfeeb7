/** The database.yml of Rails. Pure. */
import { stringify } from 'yaml';
import { databaseOf, libpqParameters } from './parameters.ts';
import type { Target } from './target.ts';

/**
 * Without connect_timeout, the gem waits for a hung proxy for ever, and fails when a proxy without a primary closes the
 * connection. The code is the text of a key, so that the file is also YAML for a program that runs no template. It does
 * not load the gem, because some Gemfiles read this file.
 */
const NEXT_ADDRESS = `\
  # Before version 1.6, the gem pg gives up at connect_timeout. This code makes it try the other addresses.
  next_address: |
    <% module ::PG
      module NextAddress
        def connect(*)
          super
        rescue ConnectionBad => error
          failed = error.connection
          raise if !error.message.end_with?('timeout expired') || failed.finished?
          options, keys = failed.conninfo_hash.compact, %i[hostaddr host port]
          all = keys.map { |key| options[key].to_s.split(',') }.reduce(:zip).map(&:flatten)
          others = all.reject { |address, _| address == failed.hostaddr }
          failed.finish
          raise if others.empty? || others == all
          connect(options.merge(keys.zip(others.transpose.map { |list| list.join(',') }).to_h))
        end
      end
      singleton_class.prepend(NextAddress)
    end %>`;

/** Rails cannot read a URL with several hosts. It frees a prepared statement by `DEALLOCATE`, which PgBouncer does not translate. */
export function rails(target: Target): string {
  const production = {
    adapter: 'postgresql',
    host: target.hosts.join(','),
    port: target.port,
    database: databaseOf(target),
    username: target.user,
    ...libpqParameters(target),
    ...(target.pooled && { prepared_statements: false }),
  };
  // Ruby reads YAML 1.1, and runs the file as a template first.
  const text = stringify({ production }, { version: '1.1', lineWidth: 0 }).replaceAll('<%', '<%%');
  return `${text}${NEXT_ADDRESS}\n  # Add the key "password" here, or set PGPASSWORD.`;
}
