import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { type AddressInfo, connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pipeline } from 'node:stream';
import { beforeEach, expect, it, onTestFinished } from 'vitest';
import { RealClock } from '../../src/base/clock.ts';
import { notifySecretFault, readNotifySettings } from '../../src/config/notifications.ts';
import { mailText, webhookBody } from '../../src/notify/format.ts';
import type { Outgoing } from '../../src/notify/message.ts';
import { Transport } from '../../src/notify/transport.ts';
import { Authority } from '../support/lab/certificates.ts';
import { type Receiver, startReceiver } from '../support/lab/receiver.ts';

const NAME = '<!channel> @here ``` [a](https://a.invalid) $(id) é\r\nBcc: b\n.\n~!id';
const COMMAND = '  $ sudo systemctl start tenure@main && echo https://db1';
const MESSAGE: Outgoing = {
  id: 'abc',
  event: 'finding',
  state: 'open',
  severity: 'error',
  at: 'now',
  title: NAME,
  details: [NAME, '~!id'],
  cluster: 'shop',
  sender: 'db1',
};

let folder: string;
let receiver: Receiver;

beforeEach(async () => {
  folder = mkdtempSync(join(tmpdir(), 'notify-'));
  receiver = await startReceiver();
  return () => {
    receiver.close();
    rmSync(folder, { recursive: true });
  };
});

async function send(secrets: Record<string, string>, signal = new AbortController().signal) {
  for (const [name, value] of Object.entries(secrets))
    writeFileSync(join(folder, `notify-${name}`), `${value}\n`);
  const settings = await readNotifySettings(folder);
  const transport = new Transport(new RealClock(), () => settings);
  return transport.send(settings.command ? 'command' : 'webhook', MESSAGE, signal);
}

it('keeps names from being markup in a chat, and commands as they are', () => {
  const { text, title } = JSON.parse(webhookBody(MESSAGE));
  expect(title).toBe(NAME);
  expect(text).toMatch(/^```\n([^`\n]+\n){4}```$/);
  expect(text).not.toMatch(/<|@here|\]\(|:\/\//);
  expect(JSON.parse(webhookBody({ ...MESSAGE, details: [COMMAND] })).text).toContain(COMMAND);
});

it('leaves the operators of a command as they are, but nothing that a chat would interpret', () => {
  const chat = (line: string) =>
    JSON.parse(webhookBody({ ...MESSAGE, title: '', details: [line] })).text;
  const command = `  $ psql -c "SELECT 1 WHERE a <> 'b' AND c > 2" >> out 2>&1`;
  expect(chat(command)).toContain(command);
  expect(chat('<!here> <#C1> <a|b> < a|b> <<>!here>')).not.toMatch(/<(?!>)/);
});

it('gives a Teams workflow an Adaptive Card whose text is not Markdown', () => {
  const bodyFor = (host: string) => JSON.parse(webhookBody(MESSAGE, host));
  for (const host of ['prod-1.westus.logic.azure.com', 'a.b.environment.api.powerplatform.com']) {
    const { type, attachments, title } = bodyFor(host);
    expect([type, title]).toEqual(['message', NAME]);
    expect(attachments).toMatchObject([
      { contentType: 'application/vnd.microsoft.card.adaptive', content: { type: 'AdaptiveCard' } },
    ]);
    expect(attachments[0].content.body[2]).toMatchObject({
      type: 'RichTextBlock',
      inlines: [{ type: 'TextRun', text: '~!id' }],
    });
  }
  expect(bodyFor('hooks.slack.com')).not.toHaveProperty('attachments');
});

it.each([
  ['OK', true, 'answered with HTTP status 200'],
  ['OK (rate limited)', false, 'answered that it dropped the call, because it gets too many'],
  ['OK (not found)', false, 'answered that it does not know the check in the URL'],
])('judges a heartbeat that is answered with "%s"', async (body, ok, text) => {
  receiver.body = body;
  writeFileSync(join(folder, 'notify-heartbeat'), receiver.url);
  const settings = await readNotifySettings(folder);
  const transport = new Transport(new RealClock(), () => settings);
  expect(await transport.send('heartbeat', null, new AbortController().signal)).toMatchObject({
    ok,
    text,
  });
});

it('keeps names from adding a header or a command to a mail', () => {
  const mail = mailText(MESSAGE);
  expect(mail).not.toMatch(/^(Bcc|\.|~)|\r/m);
  const words = mail.match(/(?<=\?B\?)[^?]+/g) ?? [];
  expect(words.map((word) => Buffer.from(word, 'base64')).join('')).toBe(
    `[shop] ERROR: ${NAME.replace(/\s+/g, ' ')}`,
  );
});

it("posts JSON with the URL's login, and reports failures without the URL", async () => {
  const webhook = `${receiver.url.replace('//', '//u:p@')}/secret`;
  expect(await send({ webhook })).toMatchObject({ ok: true });
  expect(receiver.requests).toMatchObject([
    {
      line: 'POST /secret',
      headers: { authorization: 'Basic dTpw', 'content-type': 'application/json' },
    },
  ]);
  receiver.answer = 302;
  expect(await send({})).toMatchObject({ ok: false, text: 'answered with HTTP status 302' });
  receiver.close();
  expect(await send({})).toEqual({ ok: false, text: 'could not be reached (ECONNREFUSED)' });
  expect((await send({ webhook: 'secret' })).text).toBe(
    'notify-webhook must be one http:// or https:// URL',
  );
});

it('verifies a private CA, also through a proxy', async () => {
  const authority = new Authority(folder);
  const { certfile, keyfile } = authority.issue('receiver');
  const secure = await startReceiver({ cert: readFileSync(certfile), key: readFileSync(keyfile) });
  const logins: unknown[] = [];
  const proxy = createServer().on('connect', ({ headers }, socket) => {
    logins.push(headers['proxy-authorization']);
    socket.write('HTTP/1.1 200 OK\r\n\r\n');
    pipeline(
      socket,
      connect(Number(new URL(secure.url).port), '127.0.0.1'),
      socket,
      () => undefined,
    );
  });
  onTestFinished(() => void [secure.close(), proxy.close()]);
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  expect((await send({ webhook: secure.url })).text).toMatch(/TLS handshake .* notify-ca/);
  expect(await send({ ca: readFileSync(authority.file, 'utf8') })).toMatchObject({ ok: true });
  const { port } = proxy.address() as AddressInfo;
  expect(await send({ proxy: `http://u:p@127.0.0.1:${port}` })).toMatchObject({ ok: true });
  expect(logins).toEqual(['Basic dTpw']);
  expect(
    await send({ ca: readFileSync(new Authority(folder, 'other').file, 'utf8') }),
  ).toMatchObject({ ok: false });
  proxy.close();
  expect((await send({})).text).toBe('could not be reached (ECONNREFUSED)');
});

it('gives the command a mail and the JSON, and hides its arguments', async () => {
  const file = join(folder, 'out');
  await send({ command: `sh -c 'cat > "$0"; printenv NOTIFY_JSON >> "$0"' ${file}` });
  expect(readFileSync(file, 'utf8')).toBe(`${mailText(MESSAGE)}${webhookBody(MESSAGE)}\n`);
  expect(
    await send({ command: `sh -c 'echo bad $0 http://a/b >&2; exit 3' password1` }),
  ).toMatchObject({
    ok: false,
    text: 'failed with exit code 3',
    output: ': bad *** http://***',
  });
  expect((await send({ command: join(folder, 'missing') })).text).toBe(
    'could not be started (ENOENT)',
  );
});

it('cancels a hanging webhook and a hanging command', async () => {
  receiver.answer = 'never';
  expect((await send({ webhook: receiver.url }, AbortSignal.timeout(100))).text).toContain(
    'ABORT_ERR',
  );
  expect((await send({ command: 'sleep 100' }, AbortSignal.timeout(100))).text).toBe(
    'was cancelled',
  );
});

it.each([
  ['notify-webhok', 'https://hidden', /is not one of notify-webhook/],
  ['notify-heartbeat', 'ftp://hidden', /must be one http/],
  ['notify-ca', '/hidden.crt', /PEM/],
  ['notify-command', 'mail "hidden', /closed quotes/],
  ['notify-command', 'cat >> hidden', /without a shell/],
])('refuses %s = %s without repeating it', (name, value, cause) => {
  expect(notifySecretFault(name, value)).toMatch(cause);
  expect(notifySecretFault(name, value)).not.toContain('hidden');
});
