/** Loads the differential property. It is JavaScript that imports from dist/, like the threads that it starts. */
const file = new URL('./differential/property.mjs', import.meta.url).href;

export const { checkDifferentialProperty } = (await import(file)) as {
  checkDifferentialProperty(options: { readonly runs: number; readonly store: string }): Promise<void>;
};
