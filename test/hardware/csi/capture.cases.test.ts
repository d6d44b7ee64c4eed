import { describe, expect, it } from 'vitest';
import { measuredCsi } from '../../../hardware/csi/measured.ts';
import type { CsiFrame } from '../../../hardware/index.ts';
import { openCsi } from '../../../hardware/open.ts';
import { createClock } from '../../../index.ts';
import { complex } from '../../support/hardware/reading.ts';
import { capturePath } from '../../support/hardware/realCaptures.ts';

const folder = capturePath('cases');

const world = { clock: createClock() };
const never = new AbortController().signal;

const read = async (name: string) => {
  const source = await openCsi(`${folder}/${name}`, world, never);
  const frames: CsiFrame[] = [];
  for await (const frame of source.frames(never)) frames.push(frame);
  await source.close();
  return { frames, damaged: source.counts.damaged, remarks: source.remarks };
};

const span = (from: number, to: number, step = 1): number[] =>
  Array.from({ length: Math.floor((to - from) / step) + 1 }, (_, i) => from + i * step);

interface Case {
  readonly frames: number;
  readonly first?: Partial<CsiFrame>;
  readonly tones?: readonly number[];
  readonly values?: string;
  /** Index of the first of `values`. */
  readonly from?: number;
  readonly damaged?: Readonly<Record<string, number>>;
}

const fft64 = [...span(0, 31), ...span(-32, -1)];
const sender = '020000000a01';
const noNoise = { noiseDbm: undefined };

const pi = { sender, rssiDbm: -48, ...noNoise, channel: 36, bandwidthMhz: 20, timeUs: 1_766_000_000_000_000 };
const nexmon = { frames: 10, first: pi, tones: fft64, values: '0+0j 444-44j 425-83j 395-116j' };

const esp32 = {
  frames: 20,
  first: { sender, rssiDbm: -48, noiseDbm: -93, channel: 6, bandwidthMhz: 20, timeUs: 1_000_000 },
  tones: fft64,
  values: '0+0j 37-4j 35-7j 33-10j',
  damaged: {},
};
const withPcTime = { details: expect.objectContaining({ pcTime: '2026-12-22 09:30:16.322' }) };
const radar40 = {
  frames: 10,
  first: { sender, channel: 6, bandwidthMhz: 40 },
  tones: [...span(-64, -1), ...span(0, 63), ...span(-64, -1)],
};

/** −127 means that the noise was not measured. */
const intel = { frames: 20, first: { sender: undefined, ...noNoise, bandwidthMhz: 20, timeUs: 4_000_000 } };
const pico = { frames: 20, first: { ...pi, rssiDbm: -50, noiseDbm: -92, timeUs: 5_000_000 }, damaged: {} };

const cases: Readonly<Record<string, Case>> = {
  'nexmon_plus_sender_a.pcap': { ...nexmon, first: { ...pi, sender: '0200000010d0' } },
  'nexmon_nexus5_2018.pcap': {
    frames: 20,
    first: { sender, channel: undefined, rssiDbm: undefined },
    values: '450-11j 448-22j 446-33j',
    from: 1,
  },
  'nexmon_now_20mhz.pcap': nexmon,
  'nexmon_4cores.pcap': { ...nexmon, frames: 16 },
  'nexmon_wireshark.pcapng': nexmon,
  'nexmon_cooked_any.pcap': nexmon,
  'nexmon_with_other_traffic.pcap': { ...nexmon, damaged: {} },
  'nexmon_cut.pcap': { ...nexmon, frames: 9, damaged: { truncated: 1 } },
  'nexmon_snap96.pcap': { frames: 0, damaged: { 'tones are missing': 10 } },
  'sc16_walk.pcap': nexmon,
  'nexmon_ac86u_today/ac86u_20mhz.pcap': {
    frames: 1,
    first: { sender, rssiDbm: -51, channel: 100, bandwidthMhz: 20 },
    values: '-105-146j 1302-141j 1259-377j 1105-591j',
  },
  'right_atheros_router_big_endian/router.dat': {
    frames: 1,
    first: { timeUs: 2_953_585_446, rssiDbm: -25, channel: 11, receivers: 3, transmitters: 2 },
    values: '58-143j 71-137j 82-144j',
  },
  'right_esp32c6_seconds_semicolon/c6.csv': {
    frames: 1,
    first: { timeUs: 143_248_031, rssiDbm: -62, noiseDbm: -97, channel: 11, bandwidthMhz: 40 },
    tones: span(-64, 63),
    values: '-10-109j -32-98j -32-130j',
    from: 6,
  },
  'esp32_positive_values/three_lines.csv': { frames: 3, tones: fft64 },
  'esp32_pc_time_lost/as_saved_by_the_tool.csv': { frames: 3, first: withPcTime },
  'esp32_pc_time_lost/saved_again_by_excel.csv': { frames: 3, first: withPcTime },
  'intel5300_wsr_toolbox/three_records.dat': {
    frames: 3,
    first: { sender: '02005e100001', timeUs: 72_141_327, receivers: 3, transmitters: 1 },
    values: '18+5j 13-18j -6-20j',
  },
  'nexmon_pi_real_first/pi-4.19.97.pcap': { frames: 40, values: '-256-1086j -779-780j -1051-251j', from: 1 },
  'nexmon_pi_real_first/before_june_2020.pcap': { frames: 40, values: '-256-1086j -779-780j -1051-251j', from: 1 },
  'iq_echo_no_hint/walk_20msps_ci16le.dat': { frames: 0, damaged: { distorted: 1 } },
  'iq_echo_no_hint/walk_20msps_ci16le.dat?correlation=0': { frames: 1 },
  'picoscenes_ax210/ax200_as_published.csi': { frames: 1, values: '62-77j 184-68j -61+98j 81+77j' },
  'picoscenes_ax210/same_frame_ax210.csi': { frames: 1, values: '62-77j 184-68j -61+98j 81+77j' },
  'picoscenes_2021.csi': pico,
  'picoscenes_2022.csi': pico,
  'picoscenes_2023.csi': pico,
  'picoscenes_2025.csi': { ...pico, first: { ...pico.first, rssiDbm: -50.4 } },
  'intel5300_plain.dat': intel,
  'intel5300_zero_record.dat': { ...intel, damaged: { 'no record': 3 } },
  'intel5300_from_the_middle.dat': {
    frames: 19,
    first: { ...intel.first, timeUs: 4_010_000 },
    damaged: { 'no record': 1 },
  },
  'intel5300_cut.dat': { ...intel, frames: 19, damaged: { truncated: 1 } },
  'espradar_dataset_40mhz.csv': radar40,
  'espradar_grep_no_header.csv': radar40,
  'espradar_dataset_52tones.csv': {
    frames: 20,
    first: { channel: 12 },
    tones: [...span(1, 26), ...span(-26, -1)],
  },
  'espidf_c5_legacy_raw_bytes.csv': {
    frames: 20,
    first: { noiseDbm: -96 },
    tones: [...span(-26, -2, 2), ...span(2, 26, 2)],
    values: '-686-412j',
  },
  'espcsi_c6_noise_unsigned.csv': { ...esp32, first: { ...esp32.first, noiseDbm: -97 } },
  'espcsi_c6_notch.csv': { frames: 9, tones: span(-32, 31) },
  'espcsi_c6_under_old_header.csv': esp32,
  ...Object.fromEntries(
    [
      'plain.csv',
      'powershell_utf16.csv',
      'all_quoted.csv',
      'excel_semicolon.csv',
      'header_other_words.csv',
      'header_with_time_behind.csv',
      'utf8_bom_crlf.csv',
      'excel_one_column.csv',
      'appended_time.csv',
      'host_time_first.csv',
      'dataframe_index.csv',
      'header_in_capitals.csv',
      'monitor_log.txt',
    ].map((name) => [`esp32_${name}`, esp32]),
  ),
  'walk.sigmf': { frames: 3 },
  'iq_20msps_ci16le.dat': { frames: 3 },
  'g001_2412M_20000k.cu8': { frames: 3, first: { bandwidthMhz: 20 } },
  'capture.cfile?rate=20e6': { frames: 2 },
  'rate_as_text.sigmf-meta': { frames: 3 },
  'no_version.sigmf-meta': { frames: 3 },
  'capture_without_start.sigmf-meta': { frames: 3 },
  'two_captures.sigmf-meta': { frames: 3, damaged: { gap: 1 } },
};

const refused: Readonly<Record<string, RegExp>> = {
  'nexmon.pcap.gz': /it is compressed: gunzip it first/,
  'nexmon_as_attached.zip': /it is compressed: unzip it first/,
  'tcpdump_without_w.pcap': /tcpdump text output: record with -w/,
  'capture.cfile': /add \?rate=/,
  'packed_named_csi_data/as_attached.zip': /it is compressed: unzip it first/,
  'packed_named_csi_data/csi_data.csv.gz': /it is compressed: gunzip it first/,
  'packed_named_csi_data/csi_data.csv.gz?type=ci16_le&rate=20e6': /it is compressed: gunzip it first/,
  'esp32_table_of_amplitudes/processed.csv': /a text table of amplitudes \(amp_1 …\) without the channel values/,
  'text_that_is_no_capture/csikit_amplitudes.csv': /it is a text table of amplitudes \(Sub 0/,
  'text_that_is_no_capture/esp32_numbers_only.log': /it appears to contain channel values without/,
  'text_that_is_no_capture/espidf_2909.txt': /it appears to contain channel values without/,
  'text_that_is_no_capture/openofdm_samples.txt': /it appears to contain samples as text/,
  'text_that_is_no_capture/openofdm_samples_hex.txt': /it appears to contain samples as text/,
  'text_that_is_no_capture/openofdm_samples.txt?type=ci16_le&rate=20e6': /it appears to contain samples/,
};

describe('a real-world capture', { tags: ['slow', 'captures'] }, () => {
  it.each(Object.entries(cases))('%s', async (name, expected) => {
    const { frames, damaged } = await read(name);
    expect(frames).toHaveLength(expected.frames);
    expect(damaged).toEqual(expected.damaged ?? {});
    const [first] = frames;
    if (first === undefined) return;
    expect(first).toMatchObject(expected.first ?? {});
    if (expected.tones !== undefined) for (const { tones } of frames) expect([...tones]).toEqual(expected.tones);
    const { values, from = 0 } = expected;
    if (values !== undefined) expect(complex(first, from, values.split(' ').length).join(' ')).toBe(values);
  });

  it.each(Object.entries(refused))('%s is rejected with advice', async (name, message) => {
    await expect(read(name)).rejects.toThrow(message);
  });

  it('has its non-measurement words masked out', async () => {
    const { frames } = await read('csv_unmeasured_tones/pi_80mhz.pcap');
    for (const frame of frames) {
      const [all, csi] = [frame.csi, measuredCsi(frame)].map((values) => Math.max(...values.map(Math.abs)));
      expect(all).toBeGreaterThan(10_000);
      expect(csi).toBeLessThan(1_100);
    }
  });

  it('without a SigMF version is read with a remark', async () => {
    expect((await read('no_version.sigmf-meta')).remarks).toEqual([expect.stringContaining('core:version')]);
  });

  it('keeps its recorded timestamps', async () => {
    const { frames } = await read('picoscenes_2025.csi');
    expect(frames[0]?.details.pcTime).toBe('2025-12-17T19:33:20.000000Z');
    expect(frames.map(({ timeUs }) => timeUs)).toEqual(frames.map((_, i) => 5_000_000 + 10_000 * i));
  });
});
