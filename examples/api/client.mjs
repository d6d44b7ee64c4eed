/**
 * Examples for each function of `isochron/client`. They are included in docs/api/.
 *
 *   node examples/api/client.mjs <directory of a running cluster>
 */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { askService, connectClient, selectSubcarriers } from 'isochron/client';

const [, , directory] = process.argv;

// ── connectClient
const client = await connectClient({ login: join(directory, 'nodes/device-1') });
const { epoch } = await client.epoch();
const token = await client.issueToken(await client.deriveKeys({ epoch }));
assert.deepEqual(await client.verifyToken(token), { valid: true, reason: 'ok' });
await client.close();

// ── askService
const config = await askService(join(directory, 'nodes/validator-1'), 'get_feature_config', {});

// ── selectSubcarriers
assert.equal(selectSubcarriers(config, 256).length, 64);
