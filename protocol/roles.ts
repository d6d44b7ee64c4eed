/**
 * The roles on the bus. A validator is a node that can become the leader, and a device is one that only follows. `host`
 * is the `isochron up` process. `operator` and `viewer` are human users, who may control or only observe the cluster.
 */
export const roles = ['validator', 'device', 'client', 'host', 'operator', 'viewer'] as const;
export type Role = (typeof roles)[number];

export const memberRoles = ['validator', 'device', 'client'] as const;
export type MemberRole = (typeof memberRoles)[number];

/** Names that no node may have. */
export const reservedNames: ReadonlySet<string> = new Set(['any', 'host', 'operator', 'viewer']);

const namePattern = /^[a-z0-9-]{1,32}$/;

/** Checks whether the text is a valid cluster or node name: `[a-z0-9-]{1,32}`. */
export const isName = (text: string): boolean => namePattern.test(text);
