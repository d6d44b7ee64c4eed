/** Every line of a device list is a device, is skipped as a blank line, comment or heading, or is refused. */
import { describe, expect, it } from 'vitest';
import { parseDevices, readMacs } from '../../../../cli/commands/membership/fleetFile.ts';
import { commandContext } from '../../../support/commandContext.ts';

const key = (digit: number): string => String(digit).repeat(64);
const [first, second] = [`06:00:00:00:00:01,${key(1)}`, `06:00:00:00:00:02,${key(2)}`];
const macs = ['060000000001', '060000000002'];

const toEnrol = (text: string) => [...parseDevices('stdin', text)].map(({ deviceMac, kexKey }) => [deviceMac, kexKey]);
const toRemove = (text: string): Promise<readonly string[]> => {
  const { context, stdin } = commandContext();
  stdin.end(text);
  return readMacs(context, '-');
};

const expectRefusal = async (lines: readonly string[], line: number): Promise<void> => {
  const message = `stdin: line ${line}: expected a MAC`;
  expect(() => toEnrol(lines.join('\n'))).toThrow(message);
  await expect(toRemove(lines.join('\n'))).rejects.toThrow(message);
};

it.each([
  ['a list', `# pumps\n06:00:00:00:00:01 ${key(1)}\n\n06-00-00-00-00-02\t${key(2)}\n`],
  [
    'a spreadsheet',
    `Pumps;;\r\nMAC;Key;Name\r\n"0600.0000.0001";"${key(1)}";"Hall 1"\r\n;;\r\n060000000002;${key(2)};`,
  ],
  ['an old spreadsheet', `${key(1)},06:00:00:00:00:01\r${key(2)},06:00:00:00:00:02\r`],
  ['a quoted email', `> 06:00:00:00:00:01\n> ${key(1)}\n> 06:00:00:00:00:02\u00a0${key(2)}.\n`],
  ['titles with dates', `Hall 12, 9 January 2027\nSaved 2027-01-09 10:30\nAddress,X25519 key\n${first}\n${second}`],
  ['concatenated lists', `Pumps\nAddress Key\n${first}\n\ufeffPumps\naddress key\n${second}`],
  ['concatenated lists with different column titles', `${first}\n"MAC address","Key"\n${second}`],
  ['a cell with several lines', `# note,"open\n${first},"left of\nthe ""old"" door"\n${second},"Hall 1"`],
  ['a Markdown table', `| MAC | Key |\n|---|---|\n| 060000000001 | ${key(1)} |\n| 060000000002 | ${key(2)} |`],
])('both devices are read from %s', async (_what, text) => {
  expect(toEnrol(text)).toEqual(macs.map((mac, index) => [mac, key(index + 1)]));
  expect(await toRemove(text)).toEqual(macs);
});

describe.each([
  '6:0:c:1b:0:2',
  '06 00 0c 1b 00 03',
  '06:00:0c:1b:00',
  'O6:OO:0c:1b:OO:02',
  '60000000003',
  '6E+10',
  '6,00E+10',
  '"60,000,000,003"',
  '6000000003.00',
  '1000003',
])('the address %s is refused with its line number', (address) => {
  it.each([address, `pump,${address}`, `${address},${key(3)}`])('as %s, in any position', async (row) => {
    await expectRefusal([row, first], 1);
    await expectRefusal(['MAC,Key', row, first], 2);
    await expectRefusal([first, '', row, second], 3);
  });
});

it.each([
  ['a key without its MAC', [first, key(2)], 2],
  ['a name without its MAC', [first, 'boiler', second], 2],
  ['an empty cell below the column titles', ['Name,MAC,Key', 'boiler,,', first], 2],
  ['a name below a cell with several lines', [`${first},"left of`, 'the door"', 'boiler'], 3],
  ['a device name at the top', ['pump-7', first], 1],
  ["a spreadsheet's error value", [first, `#N/A,${key(2)}`], 2],
  ['two devices in one line', [`${first} ${second}`], 1],
])('%s is refused with its line number', (_what, lines, line) => expectRefusal(lines, line));

it('only enrolment needs a key, and never takes that of the next row', async () => {
  expect(await toRemove(`060000000001\n${second}`)).toEqual(macs);
  expect(() => toEnrol(`060000000001\n${second}`)).toThrow('line 1: expected a MAC and one X25519 key');
  for (const row of [`6E+10 ${key(2)}`, `,${key(2)}`]) {
    expect(() => toEnrol(`060000000001\n${row}`)).toThrow('line 1');
    await expect(toRemove(`060000000001\n${row}`)).rejects.toThrow('line 2');
  }
});
