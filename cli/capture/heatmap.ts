/** A picture of numbers in colours, as a PNG within an SVG: thousands of rectangles would be slow to show. */
import { crc32, deflateSync } from 'node:zlib';

export type RgbColour = readonly [red: number, green: number, blue: number];

/** Colours between the given ones, which stand at equal distances. */
const blend = (colours: readonly RgbColour[]): readonly RgbColour[] =>
  Array.from({ length: 255 }, (_, i) => {
    const at = (i / 254) * (colours.length - 1);
    const [low, high] = [colours[Math.floor(at)], colours[Math.min(colours.length - 1, Math.floor(at) + 1)]];
    const part = (of: 0 | 1 | 2): number =>
      Math.round((low?.[of] ?? 0) + (at % 1) * ((high?.[of] ?? 0) - (low?.[of] ?? 0)));
    return [part(0), part(1), part(2)];
  });

/** From dark to light, so that it can also be read in grey. */
export const amplitudeColours = blend([
  [30, 20, 70],
  [60, 60, 140],
  [35, 120, 150],
  [60, 175, 120],
  [170, 215, 70],
  [255, 240, 130],
]);

/** The same at both ends, because −π and π are the same phase. */
export const phaseColours = blend([
  [60, 30, 80],
  [70, 100, 190],
  [225, 225, 220],
  [205, 110, 70],
  [60, 30, 80],
]);

const chunk = (name: string, content: Buffer): Buffer => {
  const bytes = Buffer.alloc(12 + content.length);
  bytes.writeUInt32BE(content.length, 0);
  bytes.write(name, 4, 'latin1');
  content.copy(bytes, 8);
  bytes.writeUInt32BE(crc32(bytes.subarray(4, 8 + content.length)), 8 + content.length);
  return bytes;
};

/** The last colour of the palette is none: there the page is seen. */
const nothing = 255;

/**
 * A data URL for values from 0 to 1, row by row from the top; NaN is transparent.
 * @param valueAt of a column and a row
 */
export const heatmap = (
  width: number,
  height: number,
  colours: readonly RgbColour[],
  valueAt: (column: number, row: number) => number,
): string => {
  const pixels = Buffer.alloc((width + 1) * height);
  for (let row = 0; row < height; row++)
    for (let column = 0; column < width; column++) {
      const value = valueAt(column, row);
      const colour = Number.isNaN(value) ? nothing : Math.round(Math.min(1, Math.max(0, value)) * (nothing - 1));
      pixels[row * (width + 1) + column + 1] = colour;
    }
  const head = Buffer.alloc(13);
  head.writeUInt32BE(width, 0);
  head.writeUInt32BE(height, 4);
  head.set([8, 3, 0, 0, 0], 8);
  const png = Buffer.concat([
    Buffer.from('89504e470d0a1a0a', 'hex'),
    chunk('IHDR', head),
    chunk('PLTE', Buffer.from([...colours.flat(), 0, 0, 0])),
    chunk('tRNS', Buffer.from([...colours.map(() => 255), 0])),
    chunk('IDAT', deflateSync(pixels)),
    chunk('IEND', Buffer.alloc(0)),
  ]);
  return `data:image/png;base64,${png.toString('base64')}`;
};
