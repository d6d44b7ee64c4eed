import type pino from 'pino';

export declare const loadPino: () => typeof pino;
