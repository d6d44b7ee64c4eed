/** Reads a remote device's history in pages, from the newest step back, for as long as its link has credit. */
import type { DeviceLink } from './deviceLink.ts';

const stepsMax = 200;
/** The flight recorder's largest step. It sizes the first page. */
const stepBytesMax = 5_000;

export const fetchHistoryPages = async <Page extends { readonly steps: readonly { readonly number: number }[] }>(
  link: DeviceLink,
  fetchPage: (range: { readonly limit: number; readonly before: number | undefined }) => Promise<Page>,
): Promise<Page> => {
  let steps: Page['steps'] = [];
  for (let stepBytes = stepBytesMax; ; ) {
    const limit = Math.max(1, Math.min(stepsMax - steps.length, Math.floor(link.creditBytes / stepBytes)));
    const page = await fetchPage({ limit, before: steps[0]?.number });
    steps = [...page.steps, ...steps];
    stepBytes = JSON.stringify(page).length / limit;
    if (page.steps.length < limit || steps.length >= stepsMax || link.creditBytes < stepBytes)
      return { ...page, steps };
  }
};
