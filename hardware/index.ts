/**
 * The package's entry `isochron/hardware`: reads the channel from captures and from raw samples, and makes the pilots
 * that a radio sends (docs/hardware.md).
 */
export { type Amplitudes, amplitudesOf } from './csi/amplitudes.ts';
export { type ByteStream, openCapture } from './csi/capture.ts';
export { measuredTones } from './csi/measured.ts';
export { type IqCsiOptions, iqCsi, isOwnPilot } from './iq/iqCsi.ts';
export { openSamples, type SourceWorld } from './iq/open.ts';
export { type PilotFile, type PilotFileOptions, pilotFile, pilotSamples } from './iq/preamble.ts';
export type { CsiFrame, CsiSource, SampleBlock, SampleSource } from './ports.ts';
export { SourceError } from './ports.ts';
