/** Reopening a live stream whose header was sent only once. */
import { expect, test } from 'vitest';
import type { HeaderStore } from '../../../hardware/csi/streamHeader.ts';
import { type CsiFrame, openCapture } from '../../../hardware/index.ts';
import { buildPcap, buildPcapng, nexmonDatagram, packet, toolLine } from '../../support/hardware/captures.ts';
import { piecesOf } from '../../support/hardware/reading.ts';

const nativeLine = toolLine({ pairs: 64 });
const customLine = `CSI_DATA,02:ff:00:00:00:01,-50,128,${nativeLine.slice(nativeLine.indexOf('['))}`;
const packets = Array.from({ length: 9 }, () => packet(nexmonDatagram({ chip: 0x65, tones: 64 })));
const streams = {
  CSV: Buffer.from(`type,mac,rssi,len,data\n${customLine.repeat(9)}`),
  pcap: buildPcap(packets),
  pcapng: buildPcapng(packets),
};

/** Returns a function that reads streams one after another, with one header store. */
const createReader = () => {
  let saved: Uint8Array | undefined;
  const store: HeaderStore = {
    load: () => saved,
    save: (header) => {
      saved = header;
    },
  };
  return async (bytes: Uint8Array): Promise<readonly CsiFrame[]> => {
    const { signal } = new AbortController();
    const source = await openCapture(piecesOf(bytes, 1_024), signal, store);
    const frames: CsiFrame[] = [];
    for await (const frame of source.frames(signal)) frames.push(frame);
    return frames;
  };
};

test.each(Object.entries(streams))('a %s stream can be reopened in the middle of a record', async (_, stream) => {
  const read = createReader();
  const all = await read(stream);
  expect(all).toHaveLength(9);
  expect((await read(stream.subarray(stream.length >> 1))).slice(-3)).toEqual(all.slice(-3));
});

test('the saved header is ignored when the writer changes its format', async () => {
  const read = createReader();
  for (const stream of [streams.CSV, streams.pcap, streams.pcapng, streams.CSV, Buffer.from(nativeLine.repeat(9))])
    expect(await read(stream)).toHaveLength(9);
});
