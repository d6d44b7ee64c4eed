/**
 * The `isochron/hardware` entry point. It reads channel state information from captures and raw samples, and generates
 * the pilots that a radio transmits (docs/hardware.md).
 */
export { type Amplitudes, amplitudesOf } from './csi/amplitudes.ts';
export { type ByteStream, openCapture } from './csi/capture.ts';
export { measuredTones } from './csi/measured.ts';
export { type IqCsiOptions, iqCsi, isOwnPilot } from './iq/iqCsi.ts';
export { openSamples, type SourceWorld } from './iq/open.ts';
export { type PilotFile, type PilotFileOptions, pilotFile } from './iq/pilotFile.ts';
export { pilotSamples } from './iq/preamble.ts';
export type { CsiFrame, CsiSource, SampleBlock, SampleSource, Tuning } from './ports.ts';
export { SourceError } from './ports.ts';
