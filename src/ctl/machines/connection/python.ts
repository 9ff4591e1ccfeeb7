/** The settings that are Python code. Pure. */
import {
  CONNECT_SECONDS,
  databaseOf,
  libpqParameters,
  lostServer,
  namesAndAddresses,
  quoted,
  quotedList,
  readOnly,
  tls,
} from './parameters.ts';
import type { Target } from './target.ts';
import { urlOf } from './urls.ts';

/** The cursor of `iterator()` outlives its transaction, and so its server connection behind PgBouncer. */
export function django(target: Target): string {
  const options = Object.entries(libpqParameters(target)).map(
    ([name, value]) => `            ${quoted(name)}: ${quoted(value)},\n`,
  );
  const cursors = target.pooled ? "        'DISABLE_SERVER_SIDE_CURSORS': True,\n" : '';
  return `DATABASES = {
    'default': {
        'ENGINE': 'django.db.backends.postgresql',
        'HOST': ${quoted(target.hosts.join(','))},
        'PORT': ${target.port},
        'NAME': ${quoted(databaseOf(target))},
        'USER': ${quoted(target.user)},
        # Add the key 'PASSWORD' here, or set PGPASSWORD.
        'CONN_HEALTH_CHECKS': True,
${cursors}        'OPTIONS': {
${options.join('')}        },
    },
}`;
}

const SOCKET_OPTIONS: Readonly<Record<string, string>> = {
  keepalives_idle: 'TCP_KEEPIDLE',
  keepalives_interval: 'TCP_KEEPINTVL',
  keepalives_count: 'TCP_KEEPCNT',
  tcp_user_timeout: 'TCP_USER_TIMEOUT',
};

/**
 * asyncpg gets one host at a time, so its own prefer-standby would accept the first. Only the direct route needs
 * target_session_attrs, which came with version 0.28.
 */
function attempts(target: Target): { loop: string; role: string; wrongRole: string } {
  const hosts = quotedList(namesAndAddresses(target));
  if (!target.direct) return { loop: `host in ${hosts}`, role: '', wrongRole: '' };
  const roles = quotedList(target.replicas ? ['standby', 'any'] : ['read-write']);
  return {
    loop: `role, host in [(role, host) for role in ${roles} for host in ${hosts}]`,
    role: ', target_session_attrs=role',
    wrongRole: ', asyncpg.TargetServerAttributeNotMatched',
  };
}

export function asyncpg(target: Target): string {
  const socketOptions = Object.entries(lostServer(target)).map(
    ([name, value]) =>
      `            tcp.setsockopt(socket.IPPROTO_TCP, socket.${SOCKET_OPTIONS[name]}, ${value})\n`,
  );
  const { loop, role, wrongRole } = attempts(target);
  const cache = target.pooled ? ', statement_cache_size=0' : '';
  return `import asyncio, socket, sys
import asyncpg

URL = ${quoted(urlOf(target, [], { ...tls(target), ...readOnly(target) }))}

# asyncpg has one timeout for all hosts, and no keepalives. So call this function instead of
# asyncpg.connect, or from version 0.30 on: asyncpg.create_pool(connect=connect).
async def connect(*_, **options):
    for ${loop}:
        try:
            connection = await asyncpg.connect(
                URL, host=host, port=${target.port}, timeout=${CONNECT_SECONDS}${role}${cache}, **options)
        except (OSError, asyncio.TimeoutError, asyncpg.PostgresConnectionError,
                asyncpg.CannotConnectNowError${wrongRole}) as error:
            failure = error
            continue
        if sys.platform == 'linux':
            tcp = connection._transport.get_extra_info('socket')
            tcp.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
${socketOptions.join('')}        return connection
    raise failure`;
}
