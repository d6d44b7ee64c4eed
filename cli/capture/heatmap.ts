/** Renders a heatmap as a PNG for embedding in an SVG, because thousands of SVG rectangles would be slow to display. */
import { crc32, deflateSync } from 'node:zlib';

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

const pngSignature = Buffer.from('89504e470d0a1a0a', 'hex');

/** Encodes a PNG chunk: its length, name, content and checksum. */
const pngChunk = (name: string, content: Buffer): Buffer => {
  // The length, the name and the checksum take four bytes each.
  const bytes = Buffer.alloc(12 + content.length);
  bytes.writeUInt32BE(content.length, 0);
  bytes.write(name, 4, 'latin1');
  content.copy(bytes, 8);
  bytes.writeUInt32BE(crc32(bytes.subarray(4, 8 + content.length)), 8 + content.length);
  return bytes;
};

/** The palette index for missing values, which are drawn as transparent pixels. */
const transparentIndex = 255;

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
  // Each PNG row starts with a filter byte, which stays 0 (no filter).
  const pixels = Buffer.alloc((width + 1) * height);
  for (let row = 0; row < height; row++)
    for (let column = 0; column < width; column++) {
      const value = valueAt(column, row);
      const colour = Number.isNaN(value)
        ? transparentIndex
        : Math.round(Math.min(1, Math.max(0, value)) * (transparentIndex - 1));
      pixels[row * (width + 1) + column + 1] = colour;
    }
  // The IHDR chunk holds the width, the height and five one-byte settings.
  const header = Buffer.alloc(13);
  header.writeUInt32BE(width, 0);
  header.writeUInt32BE(height, 4);
  // 8 bits per pixel, indexed colour, the standard compression and filter methods, and no interlacing.
  header.set([8, 3, 0, 0, 0], 8);
  const png = Buffer.concat([
    pngSignature,
    pngChunk('IHDR', header),
    pngChunk('PLTE', Buffer.from([...colours.flat(), 0, 0, 0])),
    pngChunk('tRNS', Buffer.from([...colours.map(() => 255), 0])),
    pngChunk('IDAT', deflateSync(pixels)),
    pngChunk('IEND', Buffer.alloc(0)),
  ]);
  return `data:image/png;base64,${png.toString('base64')}`;
};
