/** A child process that runs Isochron actors on NATS. It reports its memory usage on request. */
import { measureUsage, startShop } from './isochron.ts';

const [servers = '', name = ''] = process.argv.slice(2);
process.once('disconnect', () => process.exit());
const system = await startShop({ name, nats: { servers } }, { runsHere: true });
process.on('message', async (command) => {
  if (command === 'usage') return void process.send?.(measureUsage(system));
  await system.stop();
  process.exit();
});
process.send?.('ready');
