/** The build replaces this string with standIn.ts and its imports, as one script (scripts/embed.mjs). */
export const source: string = "throw new Error('standIn.ts was not embedded: load Isochron from its build')";
