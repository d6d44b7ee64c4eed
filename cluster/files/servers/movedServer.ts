/**
 * Updates the files that refer to a server that has moved: configurations, routes, DNS records and the admin bundle.
 */
import { existsSync, readdirSync } from 'node:fs';
import { decodeAdminBundle, encodeAdminBundle } from '../../../protocol/membership/sign.ts';
import { type ClusterFiles, clusterPaths } from '../clusterFiles.ts';
import { nodePaths } from '../nodeFiles.ts';
import { readText, withFileErrors } from '../read.ts';
import { type PendingFile, readableFile, secretFile } from '../write.ts';
import { defaultWebsocketPort, hostAndPort } from './addresses.ts';
import { serverFilePath } from './serverFile.ts';
import { type PlannedServer, serverMultiaddrs, serverUrls } from './serverPlan.ts';

/** Lists each form in which a server's address appears in files. The order is the same for every server. */
const addressStrings = ({
  url,
  websocketPort = defaultWebsocketPort(url),
  routePort,
}: PlannedServer): readonly string[] => [
  ...serverUrls({ url, websocketPort }),
  `${hostAndPort(url).host}:${routePort}`,
  ...serverMultiaddrs({ url, websocketPort }),
];

const escapeRegExp = (text: string): string => text.replace(/[.*+?^${}()|[\]\\]/g, '\\$&');

export interface ServerMove {
  readonly from: PlannedServer;
  readonly to: PlannedServer;
}

/**
 * Returns a function that replaces the servers' addresses, matching whole addresses only. It makes a single pass,
 * because one server may move to another's old address.
 */
export const createAddressReplacer = (moves: readonly ServerMove[]): ((text: string) => string) => {
  const newAddresses = new Map(
    moves.flatMap(({ from, to }) => addressStrings(from).map((address, index) => [address, addressStrings(to)[index]])),
  );
  const pattern = new RegExp(`(?<![\\w.-])(?:${[...newAddresses.keys()].map(escapeRegExp).join('|')})(?![\\w.])`, 'g');
  return (text) => text.replace(pattern, (address) => newAddresses.get(address) ?? address);
};

/**
 * Prepares new contents for every file that contains an old address.
 * @param otherPendingFiles other files of the same change. They may include a newer admin bundle, and the rest of them
 * must already have the new addresses.
 */
export const prepareMovedServerFiles = (
  { config: { nats }, dir }: ClusterFiles,
  moves: readonly ServerMove[],
  otherPendingFiles: readonly PendingFile[],
): readonly PendingFile[] => {
  if (moves.length === 0) return [];
  const { adminBundle, config, dns, node, nodes } = clusterPaths(dir);
  const replaceAddresses = createAddressReplacer(moves);
  // The cluster's `isochron.json` stores only the first server's WebSocket port, so that setting changes only if the
  // first server has moved.
  const { from, to } = moves.find((move) => move.from.url === nats.url) ?? {};
  const portSetting = (server: PlannedServer | undefined): string =>
    server === undefined ? '' : `"websocketPort": ${server.websocketPort ?? defaultWebsocketPort(server.url)}`;
  const replaceAddressesAndPort = (text: string): string =>
    replaceAddresses(text).replace(portSetting(from), portSetting(to));
  const names = readdirSync(nodes);
  const publicFiles = [config, dns, ...names.map((nodeName) => nodePaths(node(nodeName)).config)];
  const secretFiles = names.map((nodeName) => serverFilePath(node(nodeName)));
  const createFileRewriter = (createPendingFile: typeof secretFile) => (file: string) => {
    if (otherPendingFiles.some((pendingFile) => pendingFile.file === file)) return [];
    const text = existsSync(file) ? readText(file) : '';
    const newText = file === config ? replaceAddressesAndPort(text) : replaceAddresses(text);
    return newText === text ? [] : [createPendingFile(file, newText)];
  };
  const bundle =
    otherPendingFiles.find(({ file }) => file === adminBundle)?.content ??
    (existsSync(adminBundle) && readText(adminBundle));
  return [
    ...publicFiles.flatMap(createFileRewriter(readableFile)),
    ...secretFiles.flatMap(createFileRewriter(secretFile)),
    ...(bundle === false
      ? []
      : [secretFile(adminBundle, `${rewriteBundleAddresses(adminBundle, String(bundle), replaceAddresses)}\n`)]),
  ];
};

const rewriteBundleAddresses = (file: string, text: string, replaceAddresses: (text: string) => string): string =>
  withFileErrors(file, () => {
    const bundle = decodeAdminBundle(text.trim());
    return encodeAdminBundle({ ...bundle, bootstrap: bundle.bootstrap.map(replaceAddresses) });
  });
