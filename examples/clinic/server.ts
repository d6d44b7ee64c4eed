/** One process of the clinic. Without `NATS_URL`, it runs alone and stores its state in SQLite. */
import { serve } from '@hono/node-server';
import { serveStatic } from '@hono/node-server/serve-static';
import { Hono } from 'hono';
import { type Access, checkTree, createSystem, defineSupervisor, httpHandler, jobs, keyed } from 'isochron';
import { z } from 'zod';
import { actors, agenda, booking, mail } from './actors.ts';

const { PORT: port = '8081', NATS_URL: servers } = process.env;
// `project` chooses what callers see, and `capacity` bounds their waiting time under overload.
const children = [
  jobs(mail, { isolation: 'inline', keepMs: 7 * 86_400_000 }),
  keyed(agenda, { project: ({ context: { taken } }) => ({ context: { taken } }), capacity: 1_000 }),
  keyed(booking, {
    project: ({ context: { patient, day, time } }) => ({ context: { patient, day, time } }),
    capacity: 1_000,
  }),
];
const system = await createSystem({
  tree: defineSupervisor({ name: 'clinic', strategy: 'one_for_one', children }),
  name: `clinic-${port}`,
  ...(servers ? { namespace: 'clinic', nats: { servers, whenAway: 'wait' } } : { store: 'clinic.db' }),
});

// Anyone may read the agenda. A booking's random key is its secret link; with user accounts, check the session here.
const authorize = ({ actor, key, action }: Access) =>
  actor === 'agenda' ? action === 'read' : z.uuid().safeParse(key).success;

const handler = httpHandler(system, actors, { authorize, basePath: '/actors' });
const app = new Hono()
  .all('/actors/*', (c) => handler(c.req.raw))
  .get('/ready', (c) => c.body(null, checkTree(system.tree()).ready ? 200 : 503))
  .use(serveStatic({ root: 'public' }));
const server = serve({ fetch: app.fetch, hostname: '127.0.0.1', port: Number(port) }, () =>
  process.stdout.write(`listening on http://127.0.0.1:${port}\n`),
);

process.once('SIGTERM', async () => {
  server.close();
  await system.stop();
  process.exit(); // A browser's idle connections would keep the process running.
});
