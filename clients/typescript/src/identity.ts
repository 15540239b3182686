// Detects that a client's user has changed. A token usually shows that before it is used, and the server's welcome always does.

interface Claims {
  iss?: unknown;
  sub?: unknown;
  exp?: unknown;
}

/** A user, as far as a client knows them: by the server's welcome, by a token, or both. */
export interface Account {
  user?: string | undefined;
  iss?: unknown;
  sub?: unknown;
}

export class Identity {
  /** The user that the server has welcomed last. */
  #user: string | undefined;
  #claims: Claims = {};
  /** Whether there was a token, and a welcome, since the client was last closed. Only the first may be another user's. */
  #hasToken = false;
  #hasWelcome = false;
  readonly #onChange: (isAllowed: boolean) => void;

  constructor(onChange: (isAllowed: boolean) => void) {
    this.#onChange = onChange;
  }

  account(): Account {
    return { user: this.#user, iss: this.#claims.iss, sub: this.#claims.sub };
  }

  /** Identifies the user of the tokens since the client was last closed. */
  subject(): string | undefined {
    const { iss, sub } = this.#claims;
    return this.#hasToken && sub !== undefined ? JSON.stringify([iss, sub]) : undefined;
  }

  /** Whether that is this client's user, or `undefined` if only a new token or the server can tell. */
  matches({ user, iss, sub }: Account): boolean | undefined {
    if (this.#hasWelcome && user) return user === this.#user;
    if (this.#hasToken && sub) return sub === this.#claims.sub && iss === this.#claims.iss;
    return this.#hasWelcome ? false : undefined;
  }

  /** Returns whether the client may use the token. */
  checkToken(token: string): boolean {
    const claims = claimsOf(token);
    const { iss, sub } = this.#claims;
    // The server can add a prefix that depends on the issuer, or take the ID from another claim.
    const isComparable = typeof sub === 'string' && (!this.#user || (this.#user.endsWith(sub) && iss === claims.iss));
    const isOther = isComparable && claims.sub !== undefined && claims.sub !== sub;
    if (isOther && this.#hasToken) return this.#reject();
    if (!this.#hasWelcome && claims.sub !== undefined) this.#claims = claims;
    this.#hasToken = true;
    if (isOther) {
      this.#user = undefined;
      this.#onChange(true);
    }
    return true;
  }

  checkWelcome(user: string): void {
    const isOther = !!this.#user && user !== this.#user;
    if (isOther && this.#hasWelcome) return void this.#reject();
    this.#user = user;
    this.#hasWelcome = true;
    if (isOther) this.#onChange(true);
  }

  /** The server has responded to a `token` frame with `forbidden`. That means another user, or too little scope. */
  checkForbidden(token: string): void {
    const { iss, sub } = claimsOf(token);
    if (iss !== this.#claims.iss || sub !== this.#claims.sub) this.#reject();
  }

  onClosed(): void {
    this.#hasToken = this.#hasWelcome = false;
  }

  #reject(): false {
    this.#onChange(false);
    return false;
  }
}

/** The unverified claims of a JWT. Empty if they cannot be read. */
export function claimsOf(token: string): Claims {
  const base64 = (token.split('.')[1] ?? '').replace(/-/g, '+').replace(/_/g, '/');
  try {
    // The `atob` of React Native 0.74.0 requires padding.
    return { ...(JSON.parse(atob(base64.padEnd(Math.ceil(base64.length / 4) * 4, '='))) as Claims) };
  } catch {
    return {};
  }
}
