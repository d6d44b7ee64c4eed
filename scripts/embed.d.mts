/** The types of embed.mjs, for the configuration of Vitest. */
import type { Plugin } from 'vite';

export const embedScripts: () => Plugin;
