/**
 * How a watchdog is configured, and what the hardware is like. Apart from the model: the command line needs these, and
 * must load nothing of the agent before a variant has broken it.
 */
export const SETUPS = ['tight', 'default', 'half', 'nowayout', 'fixed'] as const;
export type Setup = (typeof SETUPS)[number];
