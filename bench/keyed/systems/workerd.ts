/** Durable Objects in workerd, on local SQLite files. This is Cloudflare's runtime, but not its replicated service. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { findComparisonManifest } from '../../report.ts';
import type { Cart, CartClient } from '../cart.ts';
import { httpClient, loadComparisonPackage, pickPorts, retry, startProcess } from '../testbed.ts';

/** Redefining the service `internet` with an empty allow list denies all outgoing connections. */
const renderConfig = (port: number, compatibilityDate: string): string => `
using Schema = import "/workerd/workerd.capnp";

const shop :Schema.Worker = (
  compatibilityDate = "${compatibilityDate}",
  modules = [(name = "worker.js", esModule = embed "worker.js")],
  bindings = [(name = "carts", durableObjectNamespace = "CartObject")],
  durableObjectNamespaces = [(className = "CartObject", uniqueKey = "carts", enableSql = true)],
  durableObjectStorage = (localDisk = "disk"),
);

const config :Schema.Config = (
  sockets = [(name = "http", address = "127.0.0.1:${port}", http = (), service = "shop")],
  services = [
    (name = "shop", worker = .shop),
    (name = "disk", disk = (path = "objects", writable = true)),
    (name = "internet", network = (allow = [])),
  ],
);
`;

export const openWorkerd = async (directory: string): Promise<CartClient> => {
  const { default: binary, compatibilityDate } = loadComparisonPackage<{ default: string; compatibilityDate: string }>(
    'workerd',
  );
  const [port = 0] = await pickPorts(1);
  const { build } = await import('rolldown');
  // The source is bundled, because the chunks in dist/ also import Node's modules.
  const input = join(dirname(findComparisonManifest()), 'keyed', 'systems', 'workerdWorker.ts');
  await build({ input, platform: 'browser', output: { file: join(directory, 'worker.js') } });
  mkdirSync(join(directory, 'objects'));
  writeFileSync(join(directory, 'shop.capnp'), renderConfig(port, compatibilityDate));
  startProcess(directory, binary, ['serve', 'shop.capnp']);
  const post = httpClient(port);
  await retry('workerd to start', () => post('/read/probe'));
  return {
    send: (key, event) => post(`/send/${encodeURIComponent(key)}`, event),
    read: (key) => post<Cart>(`/read/${encodeURIComponent(key)}`),
  };
};
