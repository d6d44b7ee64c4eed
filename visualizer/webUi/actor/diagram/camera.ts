/** The camera through which a statechart diagram is viewed: fitting, following, zooming and panning. */
import type { Rect, Size } from '../../../chart/geometry.ts';
import type { Layout } from '../../../chart/layOut.ts';
import { legibleScale } from '../../../chart/text.ts';

/** A point of the diagram appears at `point * scale + (x, y)` in the viewport. */
export interface Camera {
  readonly x: number;
  readonly y: number;
  readonly scale: number;
}

const scaleMin = 0.05;
const scaleMax = 4;
/** The margin around a fitted diagram, in pixels. */
const margin = 10;
/** Maximum zoom for fit-to-window. At this scale, a diagram's labels are as large as the rest of the UI's text. */
const fitScaleMax = 1.17;
/** Every region of a parallel statechart is active, so it is shown whole down to this scale, with smaller text. */
const parallelScaleMin = 0.68;

export const fitCamera = (chart: Size, viewportSize: Size): Camera => {
  const scale = Math.max(
    scaleMin,
    Math.min(
      fitScaleMax,
      (viewportSize.width - 2 * margin) / chart.width,
      (viewportSize.height - 2 * margin) / chart.height,
    ),
  );
  return {
    scale,
    x: (viewportSize.width - chart.width * scale) / 2,
    y: (viewportSize.height - chart.height * scale) / 2,
  };
};

/**
 * Returns the camera that shows the whole diagram if that is legible, and otherwise a legible part of it.
 * @param targets the areas to show, most important first. They are included as long as they fit together.
 * @param current the camera to keep if it already shows those areas, so that the view moves as rarely as possible
 */
export const followCamera = (chart: Layout, viewportSize: Size, targets: readonly Rect[], current?: Camera): Camera => {
  const whole = fitCamera(chart, viewportSize);
  const isParallel = chart.boxes[0]?.box.state?.type === 'parallel';
  if (whole.scale >= (isParallel ? parallelScaleMin : legibleScale)) return whole;
  const scale = legibleScale;
  const fits = ({ width, height }: Size): boolean =>
    width * scale <= viewportSize.width - 2 * margin && height * scale <= viewportSize.height - 2 * margin;
  const [first = { x: 0, y: 0, width: 0, height: 0 }, ...others] = targets;
  const focus = others.reduce((area, next) => (fits(union(area, next)) ? union(area, next) : area), first);
  if (current !== undefined && contains(visiblePart(current, viewportSize), focus)) return current;
  const centreAxis = (start: number, length: number, chartLength: number, viewportLength: number): number => {
    const spare = viewportLength - chartLength * scale;
    if (spare >= 2 * margin) return spare / 2;
    const centred = viewportLength / 2 - (start + length / 2) * scale;
    return Math.min(margin, Math.max(spare - margin, centred));
  };
  return {
    scale,
    x: centreAxis(focus.x, focus.width, chart.width, viewportSize.width),
    y: centreAxis(focus.y, focus.height, chart.height, viewportSize.height),
  };
};

const union = (a: Rect, b: Rect): Rect => {
  const x = Math.min(a.x, b.x);
  const y = Math.min(a.y, b.y);
  return {
    x,
    y,
    width: Math.max(a.x + a.width, b.x + b.width) - x,
    height: Math.max(a.y + a.height, b.y + b.height) - y,
  };
};

const contains = (outer: Rect, { x, y, width, height }: Rect): boolean =>
  x >= outer.x && y >= outer.y && x + width <= outer.x + outer.width && y + height <= outer.y + outer.height;

/** Zooms around the viewport point `origin`. */
export const zoomCamera = ({ x, y, scale }: Camera, factor: number, origin: { x: number; y: number }): Camera => {
  const next = Math.min(scaleMax, Math.max(scaleMin, scale * factor));
  const ratio = next / scale;
  return { scale: next, x: origin.x - (origin.x - x) * ratio, y: origin.y - (origin.y - y) * ratio };
};

/** Pans as little as possible to show `rect`. If it does not fit, its top left corner is shown. */
export const panToShow = (camera: Camera, rect: Rect, viewportSize: Size): Camera => {
  const { scale } = camera;
  const panAxis = (offset: number, start: number, length: number, viewportLength: number): number => {
    const from = start * scale + offset;
    const to = (start + length) * scale + offset;
    if (from >= margin && to <= viewportLength - margin) return offset;
    return from < margin || to - from > viewportLength - 2 * margin
      ? margin - start * scale
      : viewportLength - margin - (start + length) * scale;
  };
  return {
    scale,
    x: panAxis(camera.x, rect.x, rect.width, viewportSize.width),
    y: panAxis(camera.y, rect.y, rect.height, viewportSize.height),
  };
};

/** Clamps the camera, so that part of the diagram always stays visible. */
export const clampCamera = (camera: Camera, chart: Size, viewportSize: Size): Camera => {
  const clampAxis = (offset: number, length: number, viewportLength: number): number => {
    const visiblePxMin = Math.min(80, length * camera.scale);
    return Math.min(viewportLength - visiblePxMin, Math.max(visiblePxMin - length * camera.scale, offset));
  };
  return {
    scale: camera.scale,
    x: clampAxis(camera.x, chart.width, viewportSize.width),
    y: clampAxis(camera.y, chart.height, viewportSize.height),
  };
};

/** Returns the visible part of the diagram, in diagram coordinates. */
export const visiblePart = ({ x, y, scale }: Camera, viewportSize: Size): Rect => ({
  x: -x / scale,
  y: -y / scale,
  width: viewportSize.width / scale,
  height: viewportSize.height / scale,
});

export const isFullyVisible = (camera: Camera, chart: Size, viewportSize: Size): boolean => {
  const { x, y, width, height } = visiblePart(camera, viewportSize);
  return x <= 1 && y <= 1 && x + width >= chart.width - 1 && y + height >= chart.height - 1;
};
