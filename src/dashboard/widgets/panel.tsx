import type { ComponentChildren, VNode } from 'preact';

interface Props {
  readonly title: string;
  readonly id?: string;
  readonly width: 'narrow' | 'wide' | 'full';
  /** Shown beside the title. */
  readonly aside?: ComponentChildren;
  readonly children: ComponentChildren;
}

export function Panel({ title, id, width, aside, children }: Props): VNode {
  return (
    <section id={id} class={`panel ${width}`} aria-label={title}>
      <header class="spread">
        <h2>{title}</h2>
        <div class="note">{aside}</div>
      </header>
      {children}
    </section>
  );
}
