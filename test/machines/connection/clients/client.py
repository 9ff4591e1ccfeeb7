"""client.py DRIVER SETTINGS_FILE QUERY. clients.ts describes the output."""
import asyncio, runpy, sys, time

driver, settings, query = sys.argv[1:]


def with_sqlalchemy():
    import sqlalchemy
    engine = sqlalchemy.create_engine(open(settings).read())

    def ask():
        with engine.connect() as connection:
            return connection.execute(sqlalchemy.text(query + ' WHERE 1 = :one'), {'one': 1}).scalar()
    return ask


def with_django():
    from django import conf, db
    conf.settings.configure(DATABASES=runpy.run_path(settings)['DATABASES'], USE_TZ=True)

    # As a request that calls iterator() does it.
    def ask():
        db.close_old_connections()
        uses_cursors = not db.connection.settings_dict.get('DISABLE_SERVER_SIDE_CURSORS')
        with db.connection.chunked_cursor() if uses_cursors else db.connection.cursor() as cursor:
            cursor.execute(query + ' WHERE 1 = %s', [1])
            return cursor.fetchone()[0]
    conf.settings.DATABASES['default']['CONN_MAX_AGE'] = None
    return ask


def with_asyncpg():
    import asyncpg
    connect = runpy.run_path(settings)['connect']
    loop = asyncio.new_event_loop()
    pool = loop.run_until_complete(asyncpg.create_pool(connect=connect, min_size=0, loop=loop))
    return lambda: loop.run_until_complete(pool.fetchval(query + ' WHERE 1 = $1', 1))


ask = {'sqlalchemy': with_sqlalchemy, 'django': with_django, 'asyncpg': with_asyncpg}[driver]()
while True:
    start = time.monotonic()
    try:
        answer = ask()
    except Exception as error:
        answer = f'failed: {error!r}'
    print(f'{(time.monotonic() - start) * 1000:.0f} ms: {answer}', flush=True)
    time.sleep(0.3)
