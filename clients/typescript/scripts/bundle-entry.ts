// The entry point of /rollcall.js.
import { defineElements } from '../src/elements/index.js';

export * from '../src/index.js';

defineElements({ url: new URL(import.meta.url).origin });
