/** A plain XState program with the websocket inspector of `@statelyai/inspect`. */
import { createRequire } from 'node:module';
import { pathToFileURL } from 'node:url';
import { createActor, type InspectionEvent, type Observer } from 'xstate';
import type { SubjectFactory } from '../actors/contestant.ts';
import { inspectedCounter } from './counter.ts';

interface Stately {
  createWebSocketInspector(options: { readonly url: string }): { readonly inspect: Observer<InspectionEvent> };
}

export const open: SubjectFactory = async ({ comparisonManifest, viewer = '' }) => {
  const file = createRequire(comparisonManifest).resolve('@statelyai/inspect');
  const { createWebSocketInspector } = (await import(pathToFileURL(file).href)) as Stately;
  const { inspect } = createWebSocketInspector({ url: viewer });
  return inspectedCounter((machine) => createActor(machine, { inspect }));
};
