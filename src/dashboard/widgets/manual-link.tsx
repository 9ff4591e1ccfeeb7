import type { ComponentChildren, VNode } from 'preact';

interface Props {
  /** Such as `docs/incidents/etcd-down.md`, with or without an anchor. */
  readonly page: string;
  readonly children: ComponentChildren;
}

/** Opens another tab, so that the operator can watch the cluster while following the page. */
export function ManualLink({ page, children }: Props): VNode {
  return (
    <a href={`ui/manual/${page}`} target="_blank" rel="noopener">
      {children}
    </a>
  );
}
