import type { VNode } from 'preact';

const CIRCLE = 'M12 2a10 10 0 0 0 0 20a10 10 0 0 0 0-20';

/** Each tone has a shape of its own, so colour is never the only sign. */
const PATHS = {
  good: `${CIRCLE}M7.5 12.5l3 3l6-6.5`,
  warning: 'M12 3l10 18H2zM12 10v4M12 17.5v.1',
  bad: 'M8 2h8l6 6v8l-6 6H8l-6-6V8zM12 7v6M12 17v.1',
  info: `${CIRCLE}M12 7v5l3 3`,
  neutral: `${CIRCLE}M8 12h8`,
  theme: 'M10 3a9 9 0 1 0 11 11A8 8 0 0 1 10 3z',
} as const;

export function Icon({ name }: { name: keyof typeof PATHS }): VNode {
  return (
    <svg class="icon" viewBox="0 0 24 24" aria-hidden="true">
      <path d={PATHS[name]} />
    </svg>
  );
}
