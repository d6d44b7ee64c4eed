/**
 * Updates the files that refer to a server that has moved: configurations, routes, DNS records and the admin bundle.
 */
import { existsSync, readdirSync } from 'node:fs';
import { decodeAdminBundle, encodeAdminBundle } from '../../../protocol/membership/sign.ts';
import { type ClusterFiles, clusterPaths } from '../clusterFiles.ts';
import { nodePaths } from '../nodeFiles.ts';
import { readText, withFileErrors } from '../read.ts';
import { type PendingFile, readableFile, secretFile } from '../write.ts';
import { hostAndPort } from './addresses.ts';
import { serverFilePath } from './serverFile.ts';
import { type PlannedServer, serverMultiaddrs } from './serverPlan.ts';

/** Lists each form in which a server's address appears in files. The order is the same for every server. */
const addressStrings = ({ url, websocketPort, routePort }: PlannedServer): readonly string[] => {
  const { host } = hostAndPort(url);
  const websocketScheme = url.startsWith('tls://') ? 'wss' : 'ws';
  return [
    url,
    `${websocketScheme}://${host}:${websocketPort}`,
    `${host}:${routePort}`,
    ...serverMultiaddrs({ url, websocketPort }),
  ];
};

const escapeRegExp = (text: string): string => text.replace(/[.*+?^${}()|[\]\\]/g, '\\$&');

/** Returns a function that replaces each of a server's addresses with the new one, matching whole addresses only. */
const createAddressReplacer = (from: PlannedServer, to: PlannedServer): ((text: string) => string) => {
  const newAddresses = addressStrings(to);
  const replacements = addressStrings(from).map((oldAddress, index) => ({
    pattern: new RegExp(`(?<![\\w.-])${escapeRegExp(oldAddress)}(?![\\w.])`, 'g'),
    newAddress: newAddresses[index] ?? '',
  }));
  return (text) =>
    replacements.reduce((result, { pattern, newAddress }) => result.replace(pattern, () => newAddress), text);
};

/**
 * Prepares new contents for every file that contains the server's old address.
 * @param name the validator whose server has moved; its own `server.json` is written elsewhere
 * @param otherPendingFiles other files of the same change, which may include a newer admin bundle
 */
export const prepareMovedServerFiles = (
  { config: { nats }, dir }: ClusterFiles,
  name: string,
  [from, to]: readonly [PlannedServer, PlannedServer],
  otherPendingFiles: readonly PendingFile[],
): readonly PendingFile[] => {
  const { adminBundle, config, dns, node, nodes } = clusterPaths(dir);
  const replaceAddresses = createAddressReplacer(from, to);
  // The cluster's `isochron.json` stores only the first server's WebSocket port, so that setting changes only if the
  // first server has moved.
  const portSetting = (server: PlannedServer): string =>
    nats.url === from.url ? `"websocketPort": ${server.websocketPort}` : '';
  const replaceAddressesAndPort = (text: string): string =>
    replaceAddresses(text).replace(portSetting(from), portSetting(to));
  const names = readdirSync(nodes);
  const publicFiles = [config, dns, ...names.map((nodeName) => nodePaths(node(nodeName)).config)];
  const secretFiles = names.filter((nodeName) => nodeName !== name).map((nodeName) => serverFilePath(node(nodeName)));
  const createFileRewriter = (createPendingFile: typeof secretFile) => (file: string) => {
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
