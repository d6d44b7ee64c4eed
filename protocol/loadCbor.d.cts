import type * as cbor from 'cbor-x' with { 'resolution-mode': 'import' };

export declare const loadCbor: () => typeof cbor;
