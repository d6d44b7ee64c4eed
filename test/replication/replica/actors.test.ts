/** Tests that a replica keeps syncing when one of its actors restarts. */

import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { createSystem } from '../../../index.ts';
import { NodeDisk } from '../../../replication/disk/nodeDisk.ts';
import { defineReplicaSupervisor } from '../../../replication/replica/actors.ts';
import type { World } from '../../../runtime/world/world.ts';
import { clock, createMember, createMemoryServer, exchange } from '../../support/replication/members.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

it.each(['replication', 'folder', 'conflictResolver'])(
  'changes sync in both directions after %s restarts, without waiting for the next full scan',
  async (name) => {
    const server = createMemoryServer();
    const [here, there] = [temporaryDirectory(), temporaryDirectory()];
    const [eu, us] = [createMember('eu', server, here, clock), createMember('us', server, there)];
    // Skip fsync, because time is virtual. A large folder is scanned only every ten minutes.
    const disk = new NodeDisk(here, { clock, history: eu.site.replica.history, sync: async () => undefined });
    Object.assign(eu.site, { disk, rescanMinMs: 600_000 });
    let touch = (_path: string): void => undefined;
    const tree = defineReplicaSupervisor(eu.site, (touched) => {
      touch = touched;
    });
    const system = await createSystem({ tree, world: eu.world as unknown as World, attributeErrors: false });
    onTestFinished(async () => void (await Promise.all([system.stop(), clock.advance(60_000)])));
    await clock.advance(5_000);

    await Promise.all([system.terminateChild(name), clock.advance(1_000)]);
    writeFileSync(join(here, 'ours'), 'from eu');
    touch('ours');
    writeFileSync(join(there, 'theirs'), 'from us');
    await exchange(us);
    await Promise.all([system.restartChild(name), clock.advance(5_000)]);

    await exchange(us);
    expect(readFileSync(join(there, 'ours'), 'utf8')).toBe('from eu');
    expect(readFileSync(join(here, 'theirs'), 'utf8')).toBe('from us');
  },
);
