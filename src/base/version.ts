/** Tenure's own version, published in the `tenure` objects. Keep it equal to that of package.json. */
export const TENURE_VERSION = '0.6.0';

/** The Patroni release whose protocol Tenure speaks. Patroni's members and tools read it as `version`. */
export const PATRONI_PROTOCOL_VERSION = '4.1.4';
