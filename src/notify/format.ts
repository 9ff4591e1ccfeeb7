/** Formats a message for chat and mail, so that names from the cluster stay text. Pure. */
import { clipped, type Outgoing, PROMPT } from './message.ts';

const ZERO_WIDTH_SPACE = '\u200b';
/** Slack splits a text of 4000 characters, which would end the code block. */
const CHAT_LENGTH = 3500;
const TEAMS_HOST = /\.(logic\.azure|api\.powerplatform)\.com$/;

const oneLine = (text: string): string =>
  text.replace(/[\p{Cc}\p{Zl}\p{Zp}\p{Bidi_Control}]+/gu, ' ');

export function subjectOf({ cluster, state, severity, title }: Outgoing): string {
  const label = (state === 'cleared' ? state : severity).toUpperCase();
  return oneLine(`[${cluster}] ${label}: ${title}`);
}

function linesOf(message: Outgoing): string[] {
  const { details, at, sender, id } = message;
  return [subjectOf(message), ...details, `At ${at}, sent by ${sender}, id ${id}`].map(oneLine);
}

/**
 * A code block is the only quoting that Slack and Mattermost share. `<!channel>` and `<url|text>` must be escaped even
 * there. Mattermost shows the escapes, so `>` and SQL's `<>`, which cannot start such markup, get none.
 */
function chatLine(line: string): string {
  const text = line
    .replace(/&(?=#?\w+;)/g, '&amp;')
    .replace(/<(?!>)/g, '&lt;')
    .replaceAll('`', '\u02cb')
    .replace(/(?<![a-z\d])@|\](?=\()/gi, `$&${ZERO_WIDTH_SPACE}`);
  // A command must still work when it is copied.
  return line.startsWith(PROMPT) ? text : text.replaceAll('://', `:${ZERO_WIDTH_SPACE}//`);
}

/** A workflow of Teams accepts any JSON with status 202, but posts only cards. Unlike a TextBlock, a TextRun has no Markdown. */
function teamsCard(lines: readonly string[]): object {
  const body = lines.map((text, index) => ({
    type: 'RichTextBlock',
    inlines: [{ type: 'TextRun', text, weight: index === 0 ? 'Bolder' : 'Default' }],
  }));
  const content = { type: 'AdaptiveCard', version: '1.2', body };
  return {
    type: 'message',
    attachments: [{ contentType: 'application/vnd.microsoft.card.adaptive', content }],
  };
}

/** @param host the receiver's. Only Teams gets a card, because `attachments` means something else to Slack. */
export function webhookBody(message: Outgoing, host = ''): string {
  const lines = linesOf(message);
  // Whole lines are left out, because half a command is dangerous.
  while (lines.length > 2 && lines.map(chatLine).join('\n').length > CHAT_LENGTH)
    lines.splice(-2, 1);
  const text = ['```', ...lines.map(chatLine), '```'].join('\n');
  const card = TEAMS_HOST.test(host) ? teamsCard(lines) : {};
  return JSON.stringify({ ...message, text, unfurl_links: false, ...card });
}

/** RFC 2047. Nine characters fit into a line of encoded words, whatever their size. */
function headerText(text: string): string {
  if (/^[ -~]*$/.test(text) && !text.includes('=?')) return text;
  return (text.match(/.{1,9}/gu) ?? [])
    .map((part) => `=?UTF-8?B?${Buffer.from(part).toString('base64')}?=`)
    .join('\n ');
}

/** A mail without addresses, as sendmail reads it. */
export function mailText(message: Outgoing): string {
  const body = linesOf(message)
    // SMTP limits a line to 998 bytes.
    .flatMap((line) => (Buffer.byteLength(line) > 990 ? (line.match(/.{1,240}/gu) ?? []) : line))
    // sendmail and mail read such lines as commands.
    .map((line) => line.replace(/^[.~]/, ' $&'));
  return [
    `Subject: ${headerText(clipped(subjectOf(message), 200))}`,
    `Message-ID: <${message.id}@tenure.invalid>`,
    'Auto-Submitted: auto-generated',
    'MIME-Version: 1.0',
    'Content-Type: text/plain; charset=UTF-8',
    'Content-Transfer-Encoding: 8bit',
    '',
    ...body,
    '',
  ].join('\n');
}
