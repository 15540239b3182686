/**
 * - `token_unavailable`: `getToken` failed. `cause` is its error.
 * - `unreachable`: the connection could not be opened.
 * - `no_websocket`: the runtime has no `WebSocket`, and the `WebSocket` option is not set.
 * - `revoked`: the session was ended through the API.
 * - `closed`: the client is closed, or was closed during the call.
 * - All other codes come from the server, with its message.
 */
export type ErrorCode =
  | 'token_unavailable'
  | 'unreachable'
  | 'no_websocket'
  | 'revoked'
  | 'closed'
  | 'unauthenticated'
  | 'forbidden'
  | 'invalid_request'
  | 'limit_exceeded'
  | 'rate_limited'
  | 'unavailable'
  | 'internal'
  // Servers can send other codes. This form preserves autocompletion for the codes above.
  | (string & {});

/** The error type of this client. The message describes the problem and how to fix it. */
export class RollcallError extends Error {
  override readonly name = 'RollcallError';

  constructor(
    readonly code: ErrorCode,
    message: string,
    cause?: unknown,
  ) {
    super(message, { cause });
  }
}

export const closed = () => new RollcallError('closed', 'The client is closed. Call connect() first.');
