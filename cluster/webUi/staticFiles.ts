/** Serves the web UI's built HTML, scripts, styles and fonts. */
import { readFile } from 'node:fs/promises';
import { extname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { errorResponse } from '../../runtime/observability/http.ts';
import type { Route } from '../../runtime/observability/httpRoutes.ts';

/** The web UI loads nothing from other origins, and no other site may embed it in a frame. */
const securityHeaders = {
  'Content-Security-Policy':
    "default-src 'none'; script-src 'self'; worker-src 'self'; style-src 'self' 'unsafe-inline'; font-src 'self'; " +
    "img-src 'self' data: blob:; connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
  'Cross-Origin-Resource-Policy': 'same-origin',
  'Referrer-Policy': 'no-referrer',
  'X-Content-Type-Options': 'nosniff',
};

export const notFoundResponse = errorResponse(404, 'NOT_FOUND', 'no such file in the web UI');

export const serveStaticFile: Route['handle'] = async ({ path, request, response }) => {
  const file = await readStaticFile(path);
  if (file === undefined) return notFoundResponse;
  const cacheControl = file.isImmutable ? 'public, max-age=31536000, immutable' : 'no-cache';
  const headers = { 'Content-Type': file.type, 'Content-Length': file.body.length, 'Cache-Control': cacheControl };
  response.writeHead(200, { ...securityHeaders, ...headers });
  response.end(request.method === 'HEAD' ? undefined : file.body);
  return undefined;
};

/** The folder with the built web UI. */
const staticDir = fileURLToPath(new URL('../../visualizer/webUi', import.meta.url));

const contentTypes: Readonly<Record<string, string>> = {
  '.html': 'text/html; charset=utf-8',
  '.js': 'text/javascript; charset=utf-8',
  '.css': 'text/css; charset=utf-8',
  '.svg': 'image/svg+xml',
  '.woff2': 'font/woff2',
  '.txt': 'text/plain; charset=utf-8',
};

/** Matches the only paths that are served, which prevents path traversal. */
const staticPathPattern = /^\/(assets\/)?[A-Za-z0-9_-]+(\.[A-Za-z0-9_-]+)+$/;

interface StaticFile {
  readonly type: string;
  readonly body: Uint8Array;
  /** Whether the name contains a content hash, so that browsers may cache the file indefinitely. */
  readonly isImmutable: boolean;
}

/** Reads a static file. Returns undefined if there is no such file. */
const readStaticFile = async (path: string): Promise<StaticFile | undefined> => {
  const name = path === '/' ? '/index.html' : path;
  const type = contentTypes[extname(name)];
  if (type === undefined || !staticPathPattern.test(name)) return undefined;
  try {
    return { type, body: await readFile(join(staticDir, name)), isImmutable: name.startsWith('/assets/') };
  } catch {
    return undefined;
  }
};
