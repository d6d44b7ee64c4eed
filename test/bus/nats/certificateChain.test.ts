/** Each condition of the clock-independent chain check, with certificates that OpenSSL issues for this run. */
// @module-tag openssl
import { execFileSync } from 'node:child_process';
import { generateKeyPairSync, X509Certificate } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, expect, test } from 'vitest';
import { chainsToTrustedCa, splitPemCertificates } from '../../../bus/nats/certificateChain.ts';
import { createAuthority } from '../../../cluster/files/servers/certificates.ts';
import { sharedDirectory } from '../../support/temporary.ts';

const dir = sharedDirectory();
const write = (file: string, content: string | Buffer): void => writeFileSync(join(dir, file), content);
const openssl = (args: string): string =>
  execFileSync('openssl', args.split(' '), { cwd: dir, encoding: 'utf8', stdio: 'pipe' });

const config = `
[req]
distinguished_name = names
[names]
commonName = supplied
[authority]
database = index
serial = serial
new_certs_dir = .
default_md = sha256
policy = names
[extensions]
`;

/** All certificates share one key, so only their names tell issuers apart. By default, they are not valid yet. */
const issue = (
  name: string,
  issuer?: string,
  { extension = 'basicConstraints=CA:TRUE', from = 2100, to = 2110 } = {},
) => {
  write('config', `${config}${extension}\n`);
  write('index', '');
  write('issuer', issuer ?? '');
  const signer = issuer === undefined ? '-selfsign' : '-cert issuer';
  const files = '-config config -name authority -extensions extensions -keyfile key -in request';
  const validity = `-startdate ${from}0101000000Z -enddate ${to}0101000000Z`;
  return openssl(`ca -batch -notext ${files} ${signer} ${validity} -subj /CN=${name}`);
};

/** Links certificates as a TLS socket does with those that its peer has sent. */
const chainOf = (pem: string, ...issuers: string[]): X509Certificate => {
  const [issuer, ...rest] = issuers;
  return Object.defineProperty(new X509Certificate(pem), 'issuerCertificate', {
    value: issuer && chainOf(issuer, ...rest),
  });
};

const withDamagedSignature = (pem: string): string => {
  const { raw } = new X509Certificate(pem);
  return new X509Certificate(raw.with(-1, raw.at(-1)! ^ 1)).toString();
};

const endEntity = { extension: 'basicConstraints=CA:FALSE' };
let root: string;
let otherRoot: string;
let intermediate: string;
let server: string;

beforeAll(() => {
  const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  write('key', privateKey.export({ type: 'pkcs8', format: 'pem' }));
  write('config', config);
  write('serial', '01\n');
  openssl('req -new -config config -key key -subj /CN=request -out request');
  root = issue('root');
  otherRoot = issue('other');
  intermediate = issue('intermediate', root);
  server = issue('server', intermediate, endEntity);
});

test('a complete chain to any CA in a bundle is trusted, whatever the local time', () => {
  const bundle = splitPemCertificates(`${otherRoot}# A comment\n${root}`);
  expect(chainsToTrustedCa(chainOf(server, intermediate), bundle)).toBe(true);
  expect(chainsToTrustedCa(chainOf(server), bundle)).toBe(false);
});

test('a root is not trusted merely because the server sends it', () => {
  expect(chainsToTrustedCa(chainOf(server, intermediate, root), [otherRoot])).toBe(false);
  expect(chainsToTrustedCa(chainOf(root), [])).toBe(false);
});

test('an intermediate must be a CA and have the name of the issuer', () => {
  expect(chainsToTrustedCa(chainOf(server, issue('intermediate', root, endEntity)), [root])).toBe(false);
  expect(chainsToTrustedCa(chainOf(server, root), [root])).toBe(false);
});

test('every signature in the chain is verified', () => {
  expect(chainsToTrustedCa(chainOf(withDamagedSignature(server), intermediate), [root])).toBe(false);
  expect(chainsToTrustedCa(chainOf(server, withDamagedSignature(intermediate)), [root])).toBe(false);
});

test.each([
  ['clientAuth,serverAuth', true],
  ['anyExtendedKeyUsage', true],
  ['clientAuth', false],
])('a certificate for %s may identify a server: %s', (purposes, isTrusted) => {
  const pem = issue('server', root, { extension: `extendedKeyUsage=${purposes}` });
  expect(chainsToTrustedCa(chainOf(pem), [root])).toBe(isTrusted);
});

test.each([
  [2090, 2099, false],
  [2090, 2100, true],
  [2111, 2120, false],
])('a certificate for the years %i to %i overlaps with others for 2100 to 2110: %s', (from, to, isTrusted) => {
  const pem = issue('intermediate', root, { from, to });
  expect(chainsToTrustedCa(chainOf(pem), [root])).toBe(isTrusted);
  expect(chainsToTrustedCa(chainOf(server, pem), [root])).toBe(isTrusted);
  expect(chainsToTrustedCa(chainOf(server), [pem])).toBe(isTrusted);
});

test.each([
  [1970, false, true],
  [1970, true, false],
  [2105, true, true],
  [2111, false, false],
  [2111, true, false],
])('in the year %i (synchronised: %s), a chain for 2100 to 2110 is valid: %s', (year, isSynchronized, isValid) => {
  const time = { atMs: Date.UTC(year, 0), isSynchronized };
  expect(chainsToTrustedCa(chainOf(server, intermediate), [root], time)).toBe(isValid);
});

test("a cluster's own certificates do not expire, because a wrong clock can put the cluster time after 2049", () => {
  const authority = createAuthority('site');
  const time = { atMs: Date.UTC(2066, 0), isSynchronized: true };
  expect(chainsToTrustedCa(chainOf(authority.issue('localhost').cert), [authority.cert], time)).toBe(true);
});

test('a chain has at most eight certificates below its CA', () => {
  const selfIssued = issue('intermediate');
  const chainOfLength = (length: number) => chainOf(server, ...Array(length - 2).fill(selfIssued), intermediate);
  expect([8, 9].map((length) => chainsToTrustedCa(chainOfLength(length), [root]))).toEqual([true, false]);
});
