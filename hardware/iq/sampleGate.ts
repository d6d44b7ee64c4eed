/**
 * Lets the reader of a live source skip the samples that it does not need. Converting and searching samples takes many
 * times as much CPU time as reading them, and a node needs only those in its measurement windows.
 */
import type { SampleBlock, SampleSource } from '../ports.ts';

/** The position of a block in its stream, which is known before the block is decoded. */
export interface SampleSpan extends Omit<SampleBlock, 'iq'> {
  readonly sampleCount: number;
}

/** Decides whether a block is decoded. It is called once for each block, as soon as the block has been read. */
export type SampleGate = (span: SampleSpan) => boolean;

/** A source that may consult a gate. Recordings and simulations ignore the gate, and deliver every block. */
export interface GatedSource extends SampleSource {
  stream(signal: AbortSignal, isTransient?: boolean, gate?: SampleGate): AsyncIterable<SampleBlock>;
}
