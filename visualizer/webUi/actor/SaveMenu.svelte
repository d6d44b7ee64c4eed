<script lang="ts">
/** The menu that exports the statechart and the steps, and opens saved traces. */
import inter from '@fontsource-variable/inter/files/inter-latin-wght-normal.woff2?url';
import { errorText } from '../../../protocol/errors.ts';
import { chartSvg } from '../../chart/chartSvg.ts';
import type { Layout } from '../../chart/layOut.ts';
import { renderMermaid } from '../../chart/mermaid.ts';
import type { Statechart } from '../../chart/statechart.ts';
import { generateTest } from './timeline/generateTest.ts';
import type { Step } from './timeline/history.ts';
import { renderStandalonePage } from './timeline/standalonePage.ts';
import { type ActorTrace, parseTrace, serializeTrace, type TracedActor } from './timeline/trace.ts';

interface Props {
  readonly title: string;
  readonly actorInfo: TracedActor | undefined;
  readonly chart: Statechart | undefined;
  readonly layout: Layout | undefined;
  readonly theme: 'light' | 'dark';
  readonly active: readonly string[];
  readonly steps: readonly Step[];
  readonly onopen: (trace: ActorTrace) => void;
  readonly onerror: (message: string) => void;
}
const { title, actorInfo, chart, layout, theme, active, steps, onopen, onerror }: Props = $props();

const items = $derived.by(() => {
  const trace = () => {
    if (actorInfo !== undefined) save(`${title}.jsonl`, serializeTrace(actorInfo, steps), 'application/jsonl');
  };
  const stepExports = [
    {
      label: 'Steps as a test',
      action: () => save(`${title}.test.js`, generateTest(title, actorInfo ?? { definition: undefined }, steps)),
    },
    { label: 'Steps as a trace', action: trace },
  ];
  if (layout === undefined || chart === undefined) return stepExports;
  const svg = (): string => chartSvg(layout, { theme, active });
  const page = (): string => renderStandalonePage({ title, svg: svg(), chart, steps, colours: themeColours() });
  return [
    { label: 'Chart as SVG', action: () => save(`${title}.svg`, svg(), 'image/svg+xml') },
    { label: 'Chart as PNG', action: async () => save(`${title}.png`, await renderPng(svg())) },
    { label: 'Chart as Mermaid', action: () => save(`${title}.mmd`, renderMermaid(chart)) },
    { label: 'Chart and steps as HTML', action: () => save(`${title}.html`, page(), 'text/html') },
    ...stepExports,
  ];
});

let menu = $state.raw<HTMLDetailsElement>();
let fileInput = $state.raw<HTMLInputElement>();

const runMenuAction = async (action: () => void | Promise<void>): Promise<void> => {
  if (menu !== undefined) menu.open = false;
  try {
    await action();
    onerror('');
  } catch (error) {
    onerror(errorText(error));
  }
};
const openTraceFile = async (): Promise<void> => {
  const traceFile = fileInput?.files?.[0];
  if (fileInput === undefined || traceFile === undefined) return;
  const text = await traceFile.text();
  // Resetting the input allows the same file to be opened again.
  fileInput.value = '';
  onopen(parseTrace(text));
};
const onfocusout = ({ relatedTarget }: FocusEvent): void => {
  if (menu !== undefined && relatedTarget !== null && !menu.contains(relatedTarget as Node)) menu.open = false;
};
const onkeydown = (event: KeyboardEvent): void => {
  if (event.key !== 'Escape' || menu === undefined) return;
  menu.open = false;
  menu.querySelector('summary')?.focus();
};

/** Returns the CSS custom properties of the current theme. */
const themeColours = (): string => {
  const style = getComputedStyle(document.documentElement);
  const names = 'ground raised sunken line ink dim accent accent-ground warn bad active mono'.split(' ');
  return names.map((name) => `--${name}:${style.getPropertyValue(`--${name}`).trim()}`).join(';');
};

// ── Files ───────────────────────────────────────────────────────────────────

const save = (name: string, content: string | Blob, type = 'text/plain'): void => {
  const objectUrl = URL.createObjectURL(typeof content === 'string' ? new Blob([content], { type }) : content);
  const link = document.createElement('a');
  link.href = objectUrl;
  link.download = name.replaceAll(/[^\p{L}\p{N}._-]+/gu, '-');
  link.click();
  // The browser reads the URL asynchronously, so it is revoked later.
  setTimeout(() => URL.revokeObjectURL(objectUrl), 60_000);
};

/** PNG files use double resolution, for high-density screens and for print. */
const pngScale = 2;
/** The maximum side length, in pixels. Browsers render larger canvases blank. */
const pngSideMax = 8_000;

/** @throws Error if the browser cannot render the image */
const renderPng = async (svg: string): Promise<Blob> => {
  const image = new Image();
  image.src = `data:image/svg+xml;charset=utf-8,${encodeURIComponent(await withFont(svg))}`;
  await image.decode();
  const { naturalWidth: width, naturalHeight: height } = image;
  const scale = Math.min(pngScale, pngSideMax / Math.max(width, height));
  const canvas = document.createElement('canvas');
  canvas.width = Math.round(width * scale);
  canvas.height = Math.round(height * scale);
  canvas.getContext('2d')?.drawImage(image, 0, 0, canvas.width, canvas.height);
  const blob = await new Promise<Blob | null>((resolve) => canvas.toBlob(resolve, 'image/png'));
  if (blob === null) throw new Error('The browser could not draw the chart. Save it as SVG.');
  return blob;
};

/** Embeds the font, because an SVG image cannot use the document's fonts. */
const withFont = async (svg: string): Promise<string> => {
  const bytes = new Uint8Array(await (await fetch(inter)).arrayBuffer());
  const binaryString = Array.from(bytes, (byte) => String.fromCharCode(byte)).join('');
  const font = `@font-face{font-family:Inter;font-weight:100 900;src:url(data:font/woff2;base64,${btoa(binaryString)})}`;
  return svg.replace('<style>', () => `<style>${font}`);
};
</script>

<svelte:window
  onclick={({ target }) => {
    if (menu?.open && !menu.contains(target as Node)) menu.open = false;
  }}
/>
<!-- svelte-ignore a11y_no_noninteractive_element_interactions -->
<details bind:this={menu} {onfocusout} {onkeydown}>
  <summary>Save</summary>
  <div class="panel">
    {#each items as { action, label } (label)}
      <button class="quiet" onclick={() => runMenuAction(action)}>{label}</button>
    {/each}
    <hr>
    <button class="quiet" onclick={() => fileInput?.click()}>Open a trace…</button>
    <input
      type="file"
      accept=".jsonl,.json,.txt"
      hidden
      bind:this={fileInput}
      onchange={() => runMenuAction(openTraceFile)}
    >
  </div>
</details>

<style>
details {
  position: relative;
}

summary {
  padding: 4px 10px;
  border: 1px solid var(--strong-line);
  border-radius: 6px;
  list-style: none;
  cursor: pointer;
}

summary::after {
  margin-left: 6px;
  color: var(--dim);
  content: "▾";
}

.panel {
  position: absolute;
  z-index: 2;
  top: calc(100% + 4px);
  right: 0;
  display: grid;
  width: max-content;
  padding: 6px;
  box-shadow: var(--shadow);
}

.panel button {
  text-align: left;
}

.panel button:hover {
  background: var(--sunken);
}

hr {
  width: 100%;
  margin: 4px 0;
  border: 0;
  border-top: 1px solid var(--line);
}
</style>
