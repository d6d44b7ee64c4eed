/** How the log lines of a nats-server are parsed. */

import { expect, it } from 'vitest';
import { parseLogLine } from '../../../../cluster/host/servers/supervisedServer.ts';

it.each([
  ['[7] 2026/11/21 07:40:31.427287 [INF] Server is ready', 'info'],
  ['[7] 2026/11/21 07:40:31.427287 [INF] said [ERR] once', 'info'],
  ['[7] 2026/11/21 07:40:31.427287 [WRN] Plaintext passwords', 'warn'],
  ['[7] 2026/11/21 07:40:31.427287 [ERR] 127.0.0.1:5 - cid:9 - Publish Violation', 'error'],
  ['[7] 2026/11/21 07:40:31.427287 [FTL] listen tcp: address already in use', 'error'],
  ['nats-server: nats.conf:6:1: error parsing', 'error'],
  ['anything else', 'info'],
])('a server log line keeps its level: %s', (line, level) => {
  expect(parseLogLine(line).level).toBe(level);
});

it.each([
  ['Error trying to connect to route (attempt 1): dial tcp 10.0.0.2:6222: connect: connection refused', 'warn'],
  ['10.0.0.4:5 - cid:9 - TLS handshake error: read tcp 10.0.0.1:4222: read: connection reset by peer', 'warn'],
  ['10.0.0.2:5 - rid:9 - Error flushing: write tcp 10.0.0.1:6222: write: broken pipe', 'warn'],
  ['10.0.0.2:5 - rid:9 - TLS route handshake error: x509: certificate signed by unknown authority', 'error'],
])('a server error is a warning only if a restarting peer explains it: %s', (text, level) => {
  expect(parseLogLine(`[7] 2026/11/21 07:40:31.427287 [ERR] ${text}`).level).toBe(level);
});

it.each([
  ['[7] 2026/11/21 07:40:31.427287 [INF] said [ERR] once', 'said [ERR] once'],
  ['nats-server: nats.conf:6:1: error parsing', 'nats-server: nats.conf:6:1: error parsing'],
])('the pid, time and level are removed from a server log line: %s', (line, text) => {
  expect(parseLogLine(line).text).toBe(text);
});
