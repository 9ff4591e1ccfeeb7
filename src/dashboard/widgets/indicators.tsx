import type { VNode } from 'preact';
import type { Tone } from '../model/members.ts';

export function Badge({ tone, text }: { tone: Tone; text: string }): VNode {
  return <span class={`badge ${tone}`}>{text}</span>;
}

/** Illustrates a figure that stands beside it as text. */
export function Bar({ share }: { share: number }): VNode {
  return (
    <div class="bar info" aria-hidden="true">
      <div style={{ width: `${Math.min(Math.max(share, 0), 1) * 100}%` }} />
    </div>
  );
}

export function Swatch({ colour }: { colour: string }): VNode {
  return <span class="swatch" style={{ background: colour }} />;
}
