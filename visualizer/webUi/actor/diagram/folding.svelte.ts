/**
 * Decides which compound states of a chart are collapsed, and keeps the layout for that choice. A chart that does not fit
 * its pane shows the inside of its active states only. The user's own choices take precedence.
 */
import { untrack } from 'svelte';
import { collapseStates, compoundPaths } from '../../../chart/collapse.ts';
import type { PaneShape, Size } from '../../../chart/geometry.ts';
import type { Layout } from '../../../chart/layOut.ts';
import { type Statechart, treeOf } from '../../../chart/statechart.ts';
import { legibleScale } from '../../../chart/text.ts';
import { fitCamera } from './camera.ts';
import { requestLayout } from './layouts.ts';

interface FoldingInputs {
  readonly chart: () => Statechart | undefined;
  /** The serialised definition. Reloading an unchanged definition must not restart the layout. */
  readonly definitionKey: () => string;
  readonly active: () => readonly string[];
  /** The size of the chart's pane, including its toolbar. */
  readonly pane: () => Size;
}

const toolbarHeight = 33;
/** A collapsed state opens once it has been active for this long, so that passing states do not rearrange the chart. */
const settleMs = 700;

export class Folding {
  /** The layout with every state expanded, for exports. */
  fullLayout = $state.raw<Layout>();
  /** The layout to show. It stays until the next one is ready. */
  layout = $state.raw<Layout>();
  /** Whether `layout` is the final one for the current choice. */
  isFinal = $state.raw(false);
  /** Set while the user has moved the view, which must not be rearranged then. */
  isHeld = $state.raw(false);

  readonly #inputs: FoldingInputs;
  #isFullFinal = $state.raw(false);
  /** Whether `layout` only stands in until the first collapsed layout is ready. */
  #isProvisional = false;
  #isTooLarge = $state.raw(false);
  /** The states that were active when the chart was last arranged. */
  #openPaths = $state.raw<readonly string[]>([]);
  /** Whether the user has collapsed or expanded a state, by its path. */
  #choices = $state.raw<ReadonlyMap<string, boolean>>(new Map());

  readonly #shape = $derived.by((): PaneShape => {
    const { width, height } = this.#inputs.pane();
    return width < height ? 'portrait' : 'landscape';
  });
  readonly #paneWidth = $derived.by(() => this.#inputs.pane().width);
  readonly #compoundPaths = $derived.by(() => {
    const chart = this.#inputs.chart();
    return chart === undefined ? [] : compoundPaths(chart);
  });
  readonly collapsed = $derived(
    this.#compoundPaths.filter(
      (path) => this.#choices.get(path) ?? (this.#isTooLarge && !this.#openPaths.includes(path)),
    ),
  );
  // Effects track these two texts, because an array would be new at every step.
  readonly #collapsedKey = $derived(JSON.stringify(this.collapsed));
  readonly #hiddenActiveKey = $derived.by(() =>
    this.collapsed.filter((path) => this.#inputs.active().includes(path) && !this.#choices.has(path)).join(),
  );

  /** Call it while a component initialises, so that the effects end with the component. */
  constructor(inputs: FoldingInputs) {
    this.#inputs = inputs;
    $effect(() => this.#layOutFully());
    $effect(() => this.#checkSize());
    $effect(() => this.#layOutCollapsed());
    $effect(() => this.#followActiveStates());
  }

  get hasInactiveCompounds(): boolean {
    return this.#compoundPaths.some((path) => !this.#inputs.active().includes(path));
  }

  toggle(path: string): void {
    this.#choose([path], !this.collapsed.includes(path));
  }

  /** Expands the ancestors that hide a state. */
  reveal(path: string): void {
    const chart = this.#inputs.chart();
    if (chart !== undefined)
      this.#choose(
        this.collapsed.filter((parent) => treeOf(chart).isInside(path, parent)),
        false,
      );
  }

  expandAll(): void {
    this.#choose(this.#compoundPaths, false);
  }

  collapseInactive(): void {
    this.#choices = new Map();
    this.#isTooLarge = true;
    this.#openPaths = this.#inputs.active();
  }

  #choose(paths: readonly string[], isCollapsed: boolean): void {
    this.#choices = new Map([...this.#choices, ...paths.map((path) => [path, isCollapsed] as const)]);
  }

  #layOutFully(): (() => void) | undefined {
    const key = this.#inputs.definitionKey();
    const chart = untrack(this.#inputs.chart);
    this.fullLayout = undefined;
    this.layout = undefined;
    this.#choices = new Map();
    return (
      chart &&
      requestLayout(key, chart, this.#shape, (layout, { isFinal }) => {
        this.fullLayout = layout;
        this.#isFullFinal = isFinal;
      })
    );
  }

  /** The pane's height is not tracked, because it changes whenever a row of buttons or a notice appears. */
  #checkSize(): void {
    const layout = this.fullLayout;
    const size = { width: this.#paneWidth, height: untrack(this.#inputs.pane).height - toolbarHeight };
    this.#isTooLarge = layout !== undefined && (layout.isSimple || fitCamera(layout, size).scale < legibleScale);
    this.#openPaths = untrack(this.#inputs.active);
  }

  #layOutCollapsed(): (() => void) | undefined {
    const key = this.#collapsedKey + this.#inputs.definitionKey();
    const chart = untrack(this.#inputs.chart);
    const collapsed = new Set(untrack(() => this.collapsed));
    if (chart === undefined || collapsed.size === 0) {
      this.layout = this.fullLayout;
      this.isFinal = this.#isFullFinal;
      return undefined;
    }
    this.isFinal = false;
    // An empty pane shows every first attempt. A chart that is already there is rearranged only once.
    const { fullLayout } = this;
    untrack(() => {
      this.#isProvisional ||= this.layout === undefined;
      this.layout ??= fullLayout;
    });
    // A later attempt at the full layout may still fit.
    if (!this.#isFullFinal) return undefined;
    return requestLayout(key, collapseStates(chart, collapsed), this.#shape, (layout, { isFinal }) => {
      if (!isFinal && !this.#isProvisional) return;
      this.layout = layout;
      this.isFinal = isFinal;
      this.#isProvisional = !isFinal;
    });
  }

  #followActiveStates(): (() => void) | undefined {
    if (this.#hiddenActiveKey === '' || this.isHeld) return undefined;
    const timer = setTimeout(() => {
      this.#openPaths = this.#inputs.active();
    }, settleMs);
    return () => clearTimeout(timer);
  }
}
