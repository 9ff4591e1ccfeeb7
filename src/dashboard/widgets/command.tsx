import type { VNode } from 'preact';
import { useRef, useState } from 'preact/hooks';

async function copy(element: HTMLElement): Promise<boolean> {
  try {
    await navigator.clipboard.writeText(element.textContent ?? '');
    return true;
  } catch {
    // Pages served without TLS have no clipboard API.
    getSelection()?.selectAllChildren(element);
    return document.execCommand('copy');
  }
}

export function Command({ text }: { text: string }): VNode {
  const code = useRef<HTMLElement>(null);
  const [outcome, setOutcome] = useState<string | null>(null);
  const onClick = async (): Promise<void> => {
    if (code.current) setOutcome((await copy(code.current)) ? 'Copied' : 'Not copied');
  };
  return (
    <div class="command">
      <code ref={code}>{text}</code>
      <button
        type="button"
        class="quiet"
        aria-live="polite"
        onClick={() => void onClick()}
        onBlur={() => setOutcome(null)}
      >
        {outcome ?? 'Copy'}
      </button>
    </div>
  );
}
