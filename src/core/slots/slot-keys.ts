/** The keys of `/config` that name permanent slots, in order of precedence. */
export const SLOT_KEYS = ['permanent_replication_slots', 'permanent_slots', 'slots'] as const;
