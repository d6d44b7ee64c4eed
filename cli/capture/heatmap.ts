/** Renders a heatmap as a PNG for embedding in an SVG, because thousands of SVG rectangles would be slow to display. */
import { encode } from 'fast-png';

export type RgbColour = readonly [red: number, green: number, blue: number];

/** Builds a 255-colour palette by interpolating between evenly spaced colours. */
const interpolatePalette = (colours: readonly RgbColour[]): readonly RgbColour[] =>
  Array.from({ length: 255 }, (_, i) => {
    const position = (i / 254) * (colours.length - 1);
    const lowerColour = colours[Math.floor(position)];
    const upperColour = colours[Math.min(colours.length - 1, Math.floor(position) + 1)];
    const interpolate = (channel: 0 | 1 | 2): number =>
      Math.round(
        (lowerColour?.[channel] ?? 0) +
          (position % 1) * ((upperColour?.[channel] ?? 0) - (lowerColour?.[channel] ?? 0)),
      );
    return [interpolate(0), interpolate(1), interpolate(2)];
  });

/** This palette runs from dark to light, so that it is also readable in greyscale. */
export const amplitudeColours = interpolatePalette([
  [30, 20, 70],
  [60, 60, 140],
  [35, 120, 150],
  [60, 175, 120],
  [170, 215, 70],
  [255, 240, 130],
]);

/** This palette has the same colour at both ends, because −π and π are the same phase. */
export const phaseColours = interpolatePalette([
  [60, 30, 80],
  [70, 100, 190],
  [225, 225, 220],
  [205, 110, 70],
  [60, 30, 80],
]);

/** The colour of missing values. It has index 0, because fast-png writes transparency correctly only for leading colours. */
const transparentColour = [0, 0, 0, 0];
const opaque = 255;

/**
 * Renders values between 0 and 1 as a PNG data URL, with row 0 at the top. NaN is transparent.
 * @param valueAt returns the value at a column and row
 */
export const renderHeatmap = (
  width: number,
  height: number,
  colours: readonly RgbColour[],
  valueAt: (column: number, row: number) => number,
): string => {
  const pixels = new Uint8Array(width * height);
  for (let row = 0; row < height; row++)
    for (let column = 0; column < width; column++) {
      const value = valueAt(column, row);
      if (!Number.isNaN(value))
        pixels[row * width + column] = 1 + Math.round(Math.min(1, Math.max(0, value)) * (colours.length - 1));
    }
  const palette = [transparentColour, ...colours.map((colour) => [...colour, opaque])];
  const png = encode({ width, height, data: pixels, channels: 1, palette });
  return `data:image/png;base64,${Buffer.from(png).toString('base64')}`;
};
