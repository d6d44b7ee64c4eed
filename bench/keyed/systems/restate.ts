/** One Restate server with its default durability, and a service process (restateService.ts). */
import { writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { findComparisonManifest } from '../../report.ts';
import type { Cart, CartClient } from '../cart.ts';
import {
  canRunOffline,
  httpClient,
  kill,
  modulePath,
  pickPorts,
  retry,
  startProcess,
  whyPackageUnavailable,
} from '../testbed.ts';

/** The platform's package is used directly, because the wrapper package reports each installation to its makers. */
const restateBinary = `@restatedev/restate-server-${process.platform}-${process.arch}/bin/restate-server`;

/** Even without telemetry, the server asks GitHub for its latest release. It therefore runs only without a network. */
export const whyRestateUnavailable = (): string | undefined => {
  if (!canRunOffline()) return 'it needs a Linux network namespace, but `unshare` and `ip` could not create one';
  if (Number.parseInt(process.versions.node, 10) < 22) return 'its SDK needs Node.js 22 or later';
  return whyPackageUnavailable(restateBinary);
};

const renderConfig = (nodePort: number, ingressPort: number, adminPort: number): string => `
disable-telemetry = true
log-filter = "error"
base-dir = "restate"
listen-mode = "tcp"
bind-ip = "127.0.0.1"
bind-address = "127.0.0.1:${nodePort}"
advertised-address = "http://127.0.0.1:${nodePort}"
ingress.bind-address = "127.0.0.1:${ingressPort}"
admin.bind-address = "127.0.0.1:${adminPort}"
admin.disable-web-ui = true
`;

export interface WorkflowInput {
  readonly start: number;
  readonly stepCount: number;
}

interface RestateClient extends CartClient {
  runWorkflow(id: string, input: WorkflowInput): Promise<number>;
  restart(): Promise<void>;
}

export const openRestate = async (directory: string): Promise<RestateClient> => {
  const [nodePort = 0, ingressPort = 0, adminPort = 0, servicePort = 0] = await pickPorts(4);
  writeFileSync(join(directory, 'restate.toml'), renderConfig(nodePort, ingressPort, adminPort));
  startProcess(directory, createRequire(findComparisonManifest()).resolve(restateBinary), [
    '--config-file',
    'restate.toml',
  ]);
  const startService = () =>
    startProcess(directory, process.execPath, [modulePath('systems/restateService'), String(servicePort)]);
  let service = startService();
  const admin = httpClient(adminPort);
  const ingress = httpClient(ingressPort);
  const register = () => admin('/deployments', { uri: `http://127.0.0.1:${servicePort}` });
  await retry('Restate to register the service', register, 250);
  await retry('Restate to accept requests', () => ingress('/cart/probe/read'), 250);
  return {
    send: (key, event) => ingress(`/cart/${encodeURIComponent(key)}/send`, event),
    read: (key) => ingress<Cart>(`/cart/${encodeURIComponent(key)}/read`),
    runWorkflow: (id, input) => ingress(`/flow/${id}/run`, input),
    restart: async () => {
      await kill(service);
      service = startService();
    },
  };
};
