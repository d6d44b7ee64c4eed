/** The viewport of a statechart: panning, zooming, fitting and selection. */

import { isInside } from '../../../chart/activity.ts';
import type { Point, Rect } from '../../../chart/geometry.ts';
import type { PlacedBox, PlacedLink } from '../../../chart/layOut.ts';

const zoomStep = 1.25;
/** The pointer may move this far during a click without starting a drag. */
const dragThresholdPx = 4;
/** The height of one line, for mice that scroll by lines. */
const wheelLinePx = 16;
/** The maximum wheel delta. Deltas are clamped because their size varies widely between devices. */
const wheelPxMax = 200;

const distance = (a: Point, b: Point): number => Math.hypot(a.x - b.x, a.y - b.y);

export class Viewport {
  readonly #chartSize: () => Size;
  /** The positions of the pointers that are currently pressed. */
  readonly #pointers = new Map<number, Point>();
  #draggedPx = 0;

  window = $state.raw<Size>({ width: 0, height: 0 });
  camera = $state.raw<Camera>({ x: 0, y: 0, scale: 1 });
  /** Whether the user has panned or zoomed, which turns off automatic fitting. */
  isMoved = $state.raw(false);

  constructor(chart: () => Size) {
    this.#chartSize = chart;
  }

  get isDragging(): boolean {
    return this.#pointers.size > 0;
  }

  /** Whether the last press was a click rather than a drag. */
  get isClick(): boolean {
    return this.#draggedPx < dragThresholdPx;
  }

  readonly place = (next: Camera): void => {
    this.camera = clampCamera(next, this.#chartSize(), this.window);
  };

  readonly move = (next: Camera): void => {
    this.isMoved = true;
    this.place(next);
  };

  readonly show = (rect: Rect): void => this.place(panToShow(this.camera, rect, this.window));
  readonly fit = (): void => this.move(fitCamera(this.#chartSize(), this.window));
  readonly zoomIn = (): void => this.#zoom(zoomStep);
  readonly zoomOut = (): void => this.#zoom(1 / zoomStep);

  readonly onwheel = (event: WheelEvent): void => {
    event.preventDefault();
    const pixels = event.deltaY * (event.deltaMode === WheelEvent.DOM_DELTA_PIXEL ? 1 : wheelLinePx);
    // Browsers report a touchpad pinch as small wheel events with the Ctrl key.
    const speed = event.ctrlKey ? 0.01 : 0.002;
    this.#zoom(Math.exp(-Math.max(-wheelPxMax, Math.min(wheelPxMax, pixels)) * speed), pointerPosition(event));
  };

  readonly onpointerdown = (event: PointerEvent): void => {
    if (event.button !== 0) return;
    if (this.#pointers.size === 0) this.#draggedPx = 0;
    this.#pointers.set(event.pointerId, pointerPosition(event));
  };

  readonly onpointermove = (event: PointerEvent): void => {
    const before = this.#pointers.get(event.pointerId);
    if (before === undefined) return;
    const position = pointerPosition(event);
    this.#pointers.set(event.pointerId, position);
    this.#draggedPx += distance(before, position);
    if (this.isClick) return;
    (event.currentTarget as Element).setPointerCapture(event.pointerId);
    const secondPointer = [...this.#pointers].find(([id]) => id !== event.pointerId)?.[1];
    if (secondPointer !== undefined)
      this.#zoom(distance(position, secondPointer) / Math.max(1, distance(before, secondPointer)), secondPointer);
    else
      this.move({ ...this.camera, x: this.camera.x + position.x - before.x, y: this.camera.y + position.y - before.y });
  };

  readonly onpointerup = (event: PointerEvent): void => {
    this.#pointers.delete(event.pointerId);
  };

  #zoom(factor: number, at: Point = { x: this.window.width / 2, y: this.window.height / 2 }): void {
    this.move(zoomCamera(this.camera, factor, at));
  }
}

const pointerPosition = ({ clientX, clientY, currentTarget }: MouseEvent): Point => {
  const { left, top } = (currentTarget as Element).getBoundingClientRect();
  return { x: clientX - left, y: clientY - top };
};

// ── Camera ──────────────────────────────────────────────────────────────────

/** A point of the diagram appears at `point * scale + (x, y)` in the viewport. */
export interface Camera {
  readonly x: number;
  readonly y: number;
  readonly scale: number;
}
export interface Size {
  readonly width: number;
  readonly height: number;
}

const scaleMin = 0.05;
const scaleMax = 4;
/** The margin around a fitted diagram, in pixels. */
const margin = 12;
/** Fitting never enlarges a small diagram. */
const fitScaleMax = 1;

export const fitCamera = (chart: Size, window: Size): Camera => {
  const scale = Math.max(
    scaleMin,
    Math.min(fitScaleMax, (window.width - 2 * margin) / chart.width, (window.height - 2 * margin) / chart.height),
  );
  return { scale, x: (window.width - chart.width * scale) / 2, y: (window.height - chart.height * scale) / 2 };
};

/** Zooms around the viewport point `at`. */
const zoomCamera = ({ x, y, scale }: Camera, factor: number, at: { x: number; y: number }): Camera => {
  const next = Math.min(scaleMax, Math.max(scaleMin, scale * factor));
  const ratio = next / scale;
  return { scale: next, x: at.x - (at.x - x) * ratio, y: at.y - (at.y - y) * ratio };
};

/** Pans as little as possible to show `rect`. If it does not fit, its top left corner is shown. */
const panToShow = (camera: Camera, rect: Rect, window: Size): Camera => {
  const { scale } = camera;
  const panAxis = (offset: number, start: number, length: number, available: number): number => {
    const from = start * scale + offset;
    const to = (start + length) * scale + offset;
    if (from >= margin && to <= available - margin) return offset;
    return from < margin || to - from > available - 2 * margin
      ? margin - start * scale
      : available - margin - (start + length) * scale;
  };
  return {
    scale,
    x: panAxis(camera.x, rect.x, rect.width, window.width),
    y: panAxis(camera.y, rect.y, rect.height, window.height),
  };
};

/** Clamps the camera, so that part of the diagram always stays visible. */
const clampCamera = (camera: Camera, chart: Size, window: Size): Camera => {
  const clampAxis = (offset: number, length: number, available: number): number => {
    const visiblePxMin = Math.min(80, length * camera.scale);
    return Math.min(available - visiblePxMin, Math.max(visiblePxMin - length * camera.scale, offset));
  };
  return {
    scale: camera.scale,
    x: clampAxis(camera.x, chart.width, window.width),
    y: clampAxis(camera.y, chart.height, window.height),
  };
};

/** Returns the visible part of the diagram, in diagram coordinates. */
export const visiblePart = ({ x, y, scale }: Camera, window: Size): Rect => ({
  x: -x / scale,
  y: -y / scale,
  width: window.width / scale,
  height: window.height / scale,
});

export const isFullyVisible = (camera: Camera, chart: Size, window: Size): boolean => {
  const { x, y, width, height } = visiblePart(camera, window);
  return x <= 1 && y <= 1 && x + width >= chart.width - 1 && y + height >= chart.height - 1;
};

// ── Selection ───────────────────────────────────────────────────────────────

/** A selected state or edge. */
export type Selection =
  | { readonly kind: 'state'; readonly path: string }
  | { readonly kind: 'line'; readonly from: string; readonly to: string };

type EdgeEnds = Pick<PlacedLink, 'from' | 'to'>;

/** Whether an edge starts or ends inside the selection. */
export const touchesSelection = (selection: Selection, { from, to }: EdgeEnds): boolean => {
  if (selection.kind === 'line') return from === selection.from && to === selection.to;
  return isInside(from, selection.path) || isInside(to, selection.path);
};

/** Returns the states that are not dimmed: the selection, the states connected to it, and their ancestors. */
export const highlightedStates = (
  selection: Selection,
  states: readonly string[],
  lines: readonly EdgeEnds[],
): Set<string> => {
  const ends = lines.filter((line) => touchesSelection(selection, line)).flatMap(({ from, to }) => [from, to]);
  const selectedStates = selection.kind === 'state' ? states.filter((path) => isInside(path, selection.path)) : [];
  const highlighted = [...ends, ...selectedStates, ...(selection.kind === 'state' ? [selection.path] : [])];
  return new Set(states.filter((path) => highlighted.some((descendant) => isInside(descendant, path))));
};

export type Direction = 'ArrowUp' | 'ArrowDown' | 'ArrowLeft' | 'ArrowRight';

const centre = ({ x, y, width, height }: PlacedBox) => ({ x: x + width / 2, y: y + height / 2 });

/** Finds the nearest state on screen in the direction of an arrow key. */
export const findNeighbour = (boxes: readonly PlacedBox[], path: string, direction: Direction): string | undefined => {
  const from = boxes.find(({ box }) => box.state?.path === path);
  if (from === undefined) return undefined;
  const at = centre(from);
  const sign = direction === 'ArrowDown' || direction === 'ArrowRight' ? 1 : -1;
  const isVertical = direction === 'ArrowUp' || direction === 'ArrowDown';
  const costs = boxes.flatMap((candidate) => {
    const state = candidate.box.state?.path;
    if (state === undefined || state === path) return [];
    const dx = centre(candidate).x - at.x;
    const dy = centre(candidate).y - at.y;
    const [along, across] = isVertical ? [dy * sign, Math.abs(dx)] : [dx * sign, Math.abs(dy)];
    return along > 1 ? [{ state, cost: along + 2 * across }] : [];
  });
  return costs.toSorted((a, b) => a.cost - b.cost)[0]?.state;
};
