/** The viewport of a statechart diagram, which pans and zooms a camera in response to pointer and wheel events. */

import type { Point, Rect, Size } from '../../../chart/geometry.ts';
import { type Camera, clampCamera, fitCamera, panToShow, zoomCamera } from './camera.ts';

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

  size = $state.raw<Size>({ width: 0, height: 0 });
  camera = $state.raw<Camera>({ x: 0, y: 0, scale: 1 });
  /** Whether the user has panned or zoomed, which stops the view from following the active state. */
  isMovedByUser = $state.raw(false);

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

  readonly setCamera = (next: Camera): void => {
    this.camera = clampCamera(next, this.#chartSize(), this.size);
  };

  readonly move = (next: Camera): void => {
    this.isMovedByUser = true;
    this.setCamera(next);
  };

  readonly scrollIntoView = (rect: Rect): void => this.setCamera(panToShow(this.camera, rect, this.size));
  readonly fit = (): void => this.move(fitCamera(this.#chartSize(), this.size));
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
    const previousPosition = this.#pointers.get(event.pointerId);
    if (previousPosition === undefined) return;
    const position = pointerPosition(event);
    this.#pointers.set(event.pointerId, position);
    this.#draggedPx += distance(previousPosition, position);
    if (this.isClick) return;
    (event.currentTarget as Element).setPointerCapture(event.pointerId);
    const secondPointer = [...this.#pointers].find(([id]) => id !== event.pointerId)?.[1];
    if (secondPointer !== undefined)
      this.#zoom(
        distance(position, secondPointer) / Math.max(1, distance(previousPosition, secondPointer)),
        secondPointer,
      );
    else
      this.move({
        ...this.camera,
        x: this.camera.x + position.x - previousPosition.x,
        y: this.camera.y + position.y - previousPosition.y,
      });
  };

  readonly onpointerup = (event: PointerEvent): void => {
    this.#pointers.delete(event.pointerId);
  };

  #zoom(factor: number, origin: Point = { x: this.size.width / 2, y: this.size.height / 2 }): void {
    this.move(zoomCamera(this.camera, factor, origin));
  }
}

const pointerPosition = ({ clientX, clientY, currentTarget }: MouseEvent): Point => {
  const { left, top } = (currentTarget as Element).getBoundingClientRect();
  return { x: clientX - left, y: clientY - top };
};
