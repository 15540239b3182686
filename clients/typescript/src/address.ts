// Builds the WebSocket URL from strings: React Native's `URL` cannot set `protocol`, and lacks `host` and `searchParams.set`.
import { RollcallError } from './errors.js';

const ABSOLUTE = /^(http|ws)s?:\/\//i;

/** Returns the URL of the WebSocket endpoint of the server at `base`, which may be relative to the page. */
export function socketUrl(base: string, query: Record<string, string>): string {
  let url = `${base.trim().replace(/\/$/, '')}/v1/connect`;
  if (!ABSOLUTE.test(url)) {
    if (typeof location === 'undefined') {
      throw new RollcallError('unreachable', 'Set the url option to an http:// or https:// URL.');
    }
    url = new URL(url, location.href).href;
  }
  const pairs = Object.entries(query).map(([name, value]) => `${name}=${encodeURIComponent(value)}`);
  return `${url.replace(/^\w+/, (scheme) => scheme.toLowerCase().replace('http', 'ws'))}?${pairs.join('&')}`;
}

/** Returns the host and port of an absolute URL, without credentials. */
export function hostOf(url: string): string {
  return url.split('/')[2]?.replace(/.*@/, '') ?? '';
}
