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
  ['[7] 2026/11/21 07:40:31.427287 [INF] said [ERR] once', 'said [ERR] once'],
  ['nats-server: nats.conf:6:1: error parsing', 'nats-server: nats.conf:6:1: error parsing'],
])('the pid, time and level are removed from a server log line: %s', (line, text) => {
  expect(parseLogLine(line).text).toBe(text);
});
