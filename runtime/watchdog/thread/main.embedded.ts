/** The build replaces this string with main.ts and its imports, as one script (scripts/embed.mjs). */
export const source: string = "throw new Error('main.ts was not embedded: load Isochron from its build')";
