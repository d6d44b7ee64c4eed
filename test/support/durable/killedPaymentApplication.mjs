/** Pays the order of killedPayment.mjs, and prints the state that it reaches unless the task kills this process. */
import { actor, createSystem, keyed, singleton } from '../../../dist/index.js';
import { order } from './killedPayment.mjs';

const { kind, isolation, storage, chargesFile, isKilled } = JSON.parse(process.argv[2]);
const child = kind === 'keyed' ? keyed(order) : { actor, singleton }[kind](order, { isolation });
const system = await createSystem({ name: 'shop', children: [child], ...storage, staysUp: true });
const ref = system.actor(order, kind === 'keyed' ? 'A' : undefined);
await ref.send({ type: 'pay', chargesFile, pidToKill: isKilled ? process.pid : undefined });
const { value } = await ref.waitFor((view) => view.value === 'paid' || view.value === 'unsure', { withinMs: 120_000 });
process.stdout.write(`state: ${value}\n`);
await system.stop();
