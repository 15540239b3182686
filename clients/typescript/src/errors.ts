/**
 * - `token_unavailable`: `getToken` failed. `cause` is its error.
 * - `unreachable`: the connection could not be opened.
 * - `no_websocket`: this runtime has no `WebSocket`, and the options have none.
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
  // Servers can send other codes. This form keeps the completion of the codes above.
  | (string & {});

/** The class of all errors of this client. The message explains what to do. */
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
