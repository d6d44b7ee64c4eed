/** Runs two Syncthing devices on loopback, with discovery and usage reporting disabled. */
import { spawn, spawnSync } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { findFreePorts } from '../../cluster/host/servers/ports.ts';
import { createRandom } from '../../runtime/world/random.ts';
import { type FolderPair, waitFor } from './regions.ts';

const apiKey = 'bench';

interface Device {
  readonly home: string;
  readonly id: string;
  readonly port: number;
  readonly apiPort: number;
}

const runSyncthing = (...args: readonly string[]): string => {
  const { status, stdout, stderr } = spawnSync('syncthing', args, { encoding: 'utf8' });
  if (status !== 0) throw new Error(`syncthing ${args[0]}: ${stderr}`);
  return stdout.trim();
};

/** Checks whether Syncthing is on the PATH. */
export const hasSyncthing = (): boolean => spawnSync('syncthing', ['--version']).status === 0;

const settings = {
  globalAnnounceEnabled: false,
  localAnnounceEnabled: false,
  relaysEnabled: false,
  natEnabled: false,
  stunKeepaliveStartS: 0,
  urAccepted: -1,
  crashReportingEnabled: false,
  autoUpgradeIntervalH: 0,
  startBrowser: false,
  reconnectionIntervalS: 1,
};

const renderConfig = ({ apiPort, port }: Device, devices: readonly Device[], folder: string): string =>
  `<configuration version="36">
  <folder id="bench" path="${folder}" type="sendreceive" rescanIntervalS="3600" fsWatcherEnabled="false">
    ${devices.map(({ id }) => `<device id="${id}"/>`).join('')}
  </folder>
  ${devices.map((peer) => `<device id="${peer.id}"><address>tcp://127.0.0.1:${peer.port}</address></device>`).join('')}
  <gui enabled="true" tls="false"><address>127.0.0.1:${apiPort}</address><apikey>${apiKey}</apikey></gui>
  <options>
    <listenAddress>tcp://127.0.0.1:${port}</listenAddress>
    ${Object.entries(settings)
      .map(([name, value]) => `<${name}>${value}</${name}>`)
      .join('')}
  </options>
</configuration>`;

const callApi = async <T>({ apiPort }: Device, path: string, method = 'GET'): Promise<T | undefined> => {
  const reply = await fetch(`http://127.0.0.1:${apiPort}/rest/${path}`, { method, headers: { 'X-API-Key': apiKey } });
  const text = await reply.text();
  if (!reply.ok) throw new Error(`syncthing: ${path}: ${text}`);
  return text === '' ? undefined : (JSON.parse(text) as T);
};

interface Connections {
  readonly total: { readonly inBytesTotal: number; readonly outBytesTotal: number };
  readonly connections: Readonly<Record<string, { readonly connected: boolean }>>;
}

/** Starts two devices that keep two folders in sync. */
export const startSyncthingPair = async (root: string): Promise<FolderPair> => {
  const ports = await findFreePorts(createRandom(), 4);
  const devices = [0, 1].map((index): Device => {
    const home = join(root, `home-${index}`);
    runSyncthing('generate', `--home=${home}`, '--no-default-folder', '--skip-port-probing');
    return {
      home,
      id: runSyncthing('--device-id', `--home=${home}`),
      port: ports[2 * index] ?? 0,
      apiPort: ports[2 * index + 1] ?? 0,
    };
  });
  const folders = ['source', 'target'].map((name) => join(root, name)) as [string, string];
  const children = devices.map((device, index) => {
    const folder = folders[index] ?? '';
    mkdirSync(join(folder, '.stfolder'), { recursive: true });
    writeFileSync(join(device.home, 'config.xml'), renderConfig(device, devices, folder));
    const args = [`--home=${device.home}`, '--no-browser', '--no-restart', '--no-upgrade'];
    return spawn('syncthing', args, { stdio: 'ignore', env: { ...process.env, STNOUPGRADE: '1' } });
  });
  const [sourceDevice] = devices as [Device];
  const isConnected = async (): Promise<boolean> => {
    // The API refuses connections until Syncthing has started, so an error means "not connected yet".
    const status = await callApi<Connections>(sourceDevice, 'system/connections').catch(() => undefined);
    return Object.values(status?.connections ?? {}).some(({ connected }) => connected);
  };
  await waitFor('Syncthing to connect', isConnected);
  return {
    folders,
    // Trigger a scan, because Syncthing's own file watcher waits ten seconds.
    notifyWritten: async () => void (await callApi(sourceDevice, 'db/scan?folder=bench', 'POST')),
    transferredBytes: async () => {
      const status = await callApi<Connections>(sourceDevice, 'system/connections');
      return (status?.total.inBytesTotal ?? 0) + (status?.total.outBytesTotal ?? 0);
    },
    stop: async () => {
      const exits = children.map((child) => new Promise((resolve) => child.once('exit', resolve)));
      // SIGTERM lets each Syncthing process stop its own child process.
      for (const child of children) child.kill('SIGTERM');
      await Promise.all(exits);
    },
  };
};
