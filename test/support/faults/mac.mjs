/**
 * A preload that makes Linux look like macOS to Isochron's JavaScript (`.ci/as-mac`): the platform name, no /proc, no apt,
 * short socket paths, and a case-insensitive disk below `MAC_DISK`. It cannot imitate FSEvents, kqueue or the BSD tools.
 * It is plain JavaScript, because every process loads it directly.
 */
import { Server } from 'node:net';
import { imitateMacDisk, mapFsArguments } from './macDisk.mjs';

const realPlatform = process.platform;

/** Packages and Node.js itself must see the real platform, because they load native code for it. */
function readPlatform() {
  const { prepareStackTrace, stackTraceLimit } = Error;
  const trace = {};
  Error.stackTraceLimit = 1;
  Error.prepareStackTrace = (_error, [caller]) => caller?.getFileName() ?? '';
  Error.captureStackTrace(trace, readPlatform);
  const isForeignCaller = /^node:|\/node_modules\/(?!isochron|\.vite-temp)/.test(trace.stack ?? '');
  Object.assign(Error, { prepareStackTrace, stackTraceLimit });
  return isForeignCaller ? realPlatform : 'darwin';
}
Object.defineProperty(process, 'platform', { get: readPlatform });

const linuxOnlyPattern = /^\/proc(?:\/|$)|^\/dev\/full$|^(?:\/usr)?\/bin\/(?:apt-get|dpkg-deb)$/;
const hideLinuxFiles = ([path, ...rest]) => [
  typeof path === 'string' && linuxOnlyPattern.test(path) ? `/nonexistent${path}` : path,
  ...rest,
];
const readingCalls = ['access', 'exists', 'lstat', 'open', 'readdir', 'readFile', 'readlink', 'stat'];
mapFsArguments(Object.fromEntries(readingCalls.map((name) => [name, hideLinuxFiles])));

if (process.env.MAC_DISK !== undefined) imitateMacDisk(process.env.MAC_DISK);

const socketPathBytesMax = 103;
const { listen } = Server.prototype;
Server.prototype.listen = function (...args) {
  const [address] = args;
  const path = typeof address === 'object' && address !== null ? Reflect.get(address, 'path') : address;
  if (typeof path !== 'string' || Buffer.byteLength(path) <= socketPathBytesMax)
    return Reflect.apply(listen, this, args);
  const error = Object.assign(new Error(`listen EINVAL: invalid argument ${path}`), { code: 'EINVAL' });
  process.nextTick(() => this.emit('error', error));
  return this;
};
