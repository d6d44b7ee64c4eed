/** The ways in which a lagging node can catch up. The CLI's help lists them, so this file imports no schemas. */
export const strategies = ['fast', 'incremental', 'parallel'] as const;
