<script lang="ts">
/** The interactive statechart. It highlights active states, and supports panning, zooming and keyboard navigation. */
import { untrack } from 'svelte';
import { definedTransitions, isTaken, type ReportedTransition } from '../../../chart/activity.ts';
import { chartSvg } from '../../../chart/chartSvg.ts';
import type { Size } from '../../../chart/geometry.ts';
import type { Layout } from '../../../chart/layOut.ts';
import { type Statechart, treeOf } from '../../../chart/statechart.ts';
import type { RunningTimer } from '../timeline/timers.ts';
import ChartMarks from './ChartMarks.svelte';
import ChartToolbar from './ChartToolbar.svelte';
import { followCamera, isFullyVisible } from './camera.ts';
import FoldButtons from './FoldButtons.svelte';
import type { Folding } from './folding.svelte.ts';
import { followStates, noFollowedStates } from './followedStates.ts';
import Minimap from './Minimap.svelte';
import {
  activeAreas,
  activeAtomicPaths,
  type Direction,
  findNeighbour,
  highlightedStates,
  type Selection,
  touchesSelection,
} from './selection.ts';
import { Viewport } from './viewport.svelte.ts';

interface Props {
  readonly layout: Layout;
  readonly chart: Statechart;
  readonly folding: Folding;
  readonly theme: 'light' | 'dark';
  readonly active: readonly string[];
  /** The transitions that led to the current state. */
  readonly taken: readonly ReportedTransition[];
  /** The guards that selected those transitions. */
  readonly guards: readonly (ReportedTransition & { readonly text: string })[];
  /** The transitions to flash. Passing a new array triggers the flash. */
  readonly flashedTransitions: readonly ReportedTransition[];
  /** The paths of the states that the previewed event would lead to. */
  readonly previewedPaths: readonly string[];
  readonly timers: readonly RunningTimer[];
  readonly selection: Selection | undefined;
  readonly onselect: (selection: Selection | undefined) => void;
}
const {
  layout,
  chart,
  folding,
  theme,
  active,
  taken,
  guards,
  flashedTransitions,
  previewedPaths,
  timers,
  selection,
  onselect,
}: Props = $props();

/** If the user zooms out below this scale, only state names are shown, and they are enlarged. */
const namesOnlyScale = 0.55;
const flashMs = 300;

const viewport = new Viewport(() => layout);
let diagramElement = $state.raw<HTMLElement>();
let hoveredItem = $state.raw<Selection>();
/** The state that receives focus from the Tab key (roving tabindex). */
let focusedPath = $state.raw('');

const tree = $derived(treeOf(chart));
const svg = $derived(chartSvg(layout, { theme }));
const boxes = $derived(layout.boxes.filter(({ box }) => box.state !== undefined));
const boxesByPath = $derived(new Map(boxes.map((placedBox) => [placedBox.box.state?.path ?? '', placedBox])));
const highlightedItem = $derived(hoveredItem ?? selection);
const isZoomedOut = $derived(viewport.camera.scale < namesOnlyScale);

const stateElements = (): readonly SVGElement[] => [
  ...(diagramElement?.querySelectorAll<SVGElement>('[data-state]') ?? []),
];
const edgeElements = (): readonly SVGElement[] => [...(diagramElement?.querySelectorAll<SVGElement>('.edge') ?? [])];
const pathOf = ({ dataset }: SVGElement): string => dataset.state ?? '';
const edgeEnds = ({ dataset: { from = '', to = '' } }: SVGElement) => ({ from, to });
const linkOf = ({ dataset }: SVGElement) =>
  layout.links.find(({ from, to }) => from === dataset.from && to === dataset.to) ?? { transitions: [] };

// ── Highlighting ────────────────────────────────────────────────────────────
// `void svg` makes an effect run again whenever the SVG is replaced.

$effect(() => {
  void svg;
  // With the role `img`, screen readers would not expose the individual states.
  diagramElement?.querySelector('svg')?.setAttribute('role', 'group');
  for (const element of stateElements()) {
    const parentPath = tree.parentOf(pathOf(element))?.path ?? '';
    element.setAttribute('role', 'button');
    if (parentPath !== '') element.setAttribute('aria-description', `in ${parentPath}`);
  }
});

$effect(() => {
  void svg;
  const activeStates = new Set(active);
  for (const element of stateElements()) {
    const path = pathOf(element);
    const isSelected = selection?.kind === 'state' && selection.path === path;
    element.toggleAttribute('data-active', path !== '' && activeStates.has(path));
    element.classList.toggle('chosen', isSelected);
    element.classList.toggle('planned', path !== '' && !activeStates.has(path) && previewedPaths.includes(path));
    element.setAttribute('aria-pressed', String(isSelected));
    element.tabIndex = path === (boxesByPath.has(focusedPath) ? focusedPath : '') ? 0 : -1;
  }
});

$effect(() => {
  void svg;
  const highlightedPaths =
    highlightedItem && highlightedStates(tree, highlightedItem, [...boxesByPath.keys()], layout.links);
  for (const element of stateElements()) {
    const path = pathOf(element);
    element.classList.toggle('dim', highlightedPaths?.has(path) === false && !active.includes(path));
  }
  for (const element of edgeElements())
    element.classList.toggle(
      'dim',
      highlightedItem !== undefined && !touchesSelection(tree, highlightedItem, edgeEnds(element)),
    );
});

$effect(() => {
  void svg;
  for (const element of edgeElements()) element.classList.toggle('taken', isTaken(linkOf(element), taken));
});

$effect(() => {
  const edges = edgeElements().filter((element) => isTaken(linkOf(element), flashedTransitions));
  // Transitions listed inside a state have no edge, so the state flashes instead.
  const textTransitions = flashedTransitions.filter(
    (transition) => !layout.links.some((link) => isTaken(link, [transition])),
  );
  const states = stateElements().filter((element) =>
    textTransitions.some(({ from }) => from !== '' && from === pathOf(element)),
  );
  for (const element of [...edges, ...states]) flash(element);
});

const flashTimers = new WeakMap<Element, ReturnType<typeof setTimeout>>();
/** A repeated flash extends the highlight, because restarting an animation would waste CPU time. */
const flash = (element: Element): void => {
  clearTimeout(flashTimers.get(element));
  element.classList.add('glow');
  flashTimers.set(
    element,
    setTimeout(() => element.classList.remove('glow'), flashMs),
  );
};

// ── Viewport ────────────────────────────────────────────────────────────────

const activeKey = $derived(active.join());
/** The state that was last collapsed or expanded. It stays in view until the machine moves. */
let chosenPath = $state.raw<string>();
$effect(() => {
  void activeKey;
  chosenPath = undefined;
});

let followed = noFollowedStates;
const areasToShow = $derived.by(() => {
  followed = followStates(followed, activeAtomicPaths(layout, active), performance.now());
  const chosenBox = chosenPath === undefined ? undefined : boxesByPath.get(chosenPath);
  return [
    ...(chosenBox === undefined ? [] : [chosenBox.text, chosenBox]),
    ...activeAreas(layout, active, followed.paths),
  ];
});
/** The layout and the pane size that the camera was last set for. */
let framed: { readonly layout: Layout; readonly size: Size } | undefined;
/** Whether the camera glides to its next position. It does so only when it follows a change of state. */
let isGliding = $state(false);

$effect(() => {
  const { size } = viewport;
  if (framed?.layout.name !== layout.name) viewport.isMovedByUser = false;
  if (size.width === 0 || size.height === 0) return;
  if (viewport.isMovedByUser) {
    isGliding = false;
    return;
  }
  const isSameFrame = framed?.layout === layout && framed.size === size;
  isGliding = isSameFrame;
  viewport.setCamera(followCamera(layout, size, areasToShow, isSameFrame ? untrack(() => viewport.camera) : undefined));
  framed = { layout, size };
});

const follow = (): void => {
  framed = undefined;
  chosenPath = undefined;
  viewport.isMovedByUser = false;
};

$effect(() => {
  const box = selection?.kind === 'state' ? boxesByPath.get(selection.path) : undefined;
  if (box !== undefined) untrack(() => viewport.scrollIntoView(box));
});

$effect(() => {
  folding.isHeld = viewport.isMovedByUser;
});

const toggle = (path: string): void => {
  follow();
  hoveredItem = undefined;
  chosenPath = path;
  onselect(undefined);
  folding.toggle(path);
};

// ── Selection ───────────────────────────────────────────────────────────────

const selectionAt = (target: EventTarget | null): Selection | undefined => {
  const element = (target as Element | null)?.closest<SVGElement>('[data-state], .edge');
  if (!element) return undefined;
  if (element.classList.contains('edge'))
    return { kind: 'edge', ...edgeEnds(element), transitions: definedTransitions(linkOf(element).transitions) };
  return pathOf(element) === '' ? undefined : { kind: 'state', path: pathOf(element) };
};

const onclick = (event: MouseEvent): void => {
  if (viewport.isClick) onselect(selectionAt(event.target));
};

const onpointerover = (event: PointerEvent): void => {
  // Touch pointers are ignored because they cannot hover, and parent states because they cover half of the diagram.
  const next = viewport.isDragging || event.pointerType === 'touch' ? undefined : selectionAt(event.target);
  const isParent = next?.kind === 'state' && (boxesByPath.get(next.path)?.box.children.length ?? 0) > 0;
  hoveredItem = isParent ? undefined : next;
};

const focus = (path: string | undefined): void => {
  const box = boxesByPath.get(path ?? '');
  if (path === undefined || box === undefined) return;
  focusedPath = path;
  viewport.isMovedByUser = true;
  viewport.scrollIntoView(box);
  stateElements()
    .find((element) => pathOf(element) === path)
    ?.focus({ preventScroll: true });
};
const focusNeighbour = (direction: Direction) => (): void => focus(findNeighbour(boxes, focusedPath, direction));
const selectFocusedState = (): void => onselect({ kind: 'state', path: focusedPath });

type KeyBindings = Readonly<Record<string, () => void>>;
/** These keys work wherever the focus is inside the statechart. */
const zoomKeys: KeyBindings = {
  '+': viewport.zoomIn,
  '=': viewport.zoomIn,
  '-': viewport.zoomOut,
  '0': viewport.fit,
  f: follow,
  Escape: () => onselect(undefined),
};
const stateKeys: KeyBindings = {
  Enter: selectFocusedState,
  ' ': selectFocusedState,
  ArrowUp: focusNeighbour('ArrowUp'),
  ArrowDown: focusNeighbour('ArrowDown'),
  ArrowLeft: focusNeighbour('ArrowLeft'),
  ArrowRight: focusNeighbour('ArrowRight'),
};
const keyHandler =
  (keys: KeyBindings) =>
  (event: KeyboardEvent): void => {
    const action = event.ctrlKey || event.metaKey || event.altKey ? undefined : keys[event.key];
    if (action === undefined) return;
    event.preventDefault();
    action();
  };
</script>

<!-- svelte-ignore a11y_no_noninteractive_element_interactions -->
<section class="frame" aria-label="Statechart" onkeydown={keyHandler(zoomKeys)}>
  <ChartToolbar description={chart.root.description} {folding} {theme} {viewport} onfollow={follow} />
  {#if layout.isSimple}
    <p class="notice">This statechart is too large to draw arrows, so transitions are listed inside their states.</p>
  {/if}
  <div class="stage">
    <!-- The states in the SVG act as buttons, and their events are delegated to this element. -->
    <!-- svelte-ignore a11y_no_noninteractive_element_interactions -->
    <section
      class="window"
      aria-label="Diagram. Use Tab to reach the states, the arrow keys to move between them, + and - to zoom, 0 to fit, and F to follow the active state."
      bind:clientWidth={null, (width) => (viewport.size = { ...viewport.size, width: width ?? 0 })}
      bind:clientHeight={null, (height) => (viewport.size = { ...viewport.size, height: height ?? 0 })}
      onwheel={viewport.onwheel}
      onpointerdown={viewport.onpointerdown}
      onpointermove={viewport.onpointermove}
      onpointerup={viewport.onpointerup}
      onpointercancel={viewport.onpointerup}
      onpointerleave={() => (hoveredItem = undefined)}
      {onpointerover}
      {onclick}
      onkeydown={keyHandler(stateKeys)}
    >
      <div
        class="sheet"
        class:far={isZoomedOut}
        class:gliding={isGliding}
        bind:this={diagramElement}
        style:transform={`translate(${viewport.camera.x}px, ${viewport.camera.y}px) scale(${viewport.camera.scale})`}
      >
        {@html svg}
        <ChartMarks
          {boxes}
          links={layout.links}
          {active}
          {guards}
          {timers}
          {isZoomedOut}
          scale={viewport.camera.scale}
        />
        <FoldButtons {boxes} ontoggle={toggle} />
      </div>
    </section>
    {#if isZoomedOut}
      <p class="hint">Zoom in to see the transitions.</p>
    {/if}
    {#if viewport.size.width > 0 && viewport.size.height > 0 && !isFullyVisible(viewport.camera, layout, viewport.size)}
      <Minimap
        {layout}
        {active}
        camera={viewport.camera}
        size={viewport.size}
        keepClear={areasToShow}
        isMovedByUser={viewport.isMovedByUser}
        onmove={viewport.move}
      />
    {/if}
  </div>
</section>

<style>
.frame {
  display: flex;
  flex-direction: column;
  height: 100%;
  min-height: 0;
}

.stage {
  position: relative;
  flex: 1;
  min-height: 0;
}

.window {
  position: relative;
  overflow: clip;
  height: 100%;
  background: var(--sunken);
  touch-action: none;
  cursor: grab;
  user-select: none;
}

.window:active {
  cursor: grabbing;
}

.sheet {
  position: absolute;
  transform-origin: 0 0;
}

@media (prefers-reduced-motion: no-preference) {
  .gliding {
    transition: transform 0.35s ease-out;
  }
}

.sheet :global(svg) {
  position: absolute;
  /* This offsets the margin of the SVG. */
  top: -2px;
  left: -2px;
  overflow: visible;
}

.sheet :global([data-state]) {
  outline: none;
  transition: opacity 0.15s;
}

.sheet :global([data-state]:focus-visible .box),
.sheet :global(.chosen .box) {
  stroke: var(--active);
  stroke-width: 2.5;
}

/* A thicker stroke is used because a CSS filter would be repainted on every frame. */
.sheet :global(.glow > .way),
.sheet :global(.glow > .box) {
  stroke: var(--active);
  stroke-width: 4;
}

.sheet :global(.planned .box) {
  stroke: var(--warn);
  stroke-dasharray: 6 4;
  stroke-width: 2.5;
}

.sheet :global(.edge),
.sheet :global([data-state]:not([data-state=""])) {
  cursor: pointer;
}

.notice {
  margin: 0;
  padding: 4px 16px;
  border-bottom: 1px solid var(--line);
  background: var(--raised);
  color: var(--dim);
}

/* The hint is centred, because the minimap takes a corner. */
.hint {
  position: absolute;
  inset: auto 0 4px;
  margin: 0;
  color: var(--dim);
  text-align: center;
  font-size: 12px;
  pointer-events: none;
}

.sheet :global(text),
.sheet :global(.edge rect) {
  transition: opacity 0.2s;
}

.far :global(svg.statechart text),
.far :global(.edge rect) {
  opacity: 0;
}
</style>
