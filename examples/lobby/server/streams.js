// Opens streams with IDs that the next process computes again, so that a returning player takes over their session.
/** @import { Gateway, StreamOptions } from 'rollcall-client/server' */
import { createHash } from 'node:crypto';

/** @type {Set<number>} */
const inUse = new Set();

/**
 * @param {Gateway} gateway
 * @param {string} user
 * @param {StreamOptions} options
 */
export function openStream(gateway, user, options) {
  // An ID has 53 bits. Further connections of the user get the next ones.
  let id = Number(createHash('sha256').update(user).digest().readBigUInt64BE() >> 12n);
  while (inUse.has(id)) id++;
  const stream = gateway.open(user, { ...options, id });
  inUse.add(id);
  stream.on('close', () => inUse.delete(id));
  return stream;
}
