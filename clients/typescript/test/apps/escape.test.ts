import { expect, test } from 'vitest';
import * as client from '../../src/index.js';
import * as sdk from '../../src/server/index.js';

test.each([client, sdk])('group names are escaped bytewise', ({ escapeGroup }) => {
  const ids = ['/Back End', 'aZ9._@+-|=', '~:%*\n', 'é😀'].map(escapeGroup);
  expect(ids).toEqual(['~2FBack~20End', 'aZ9._@+-|=', '~7E~3A~25~2A~0A', '~C3~A9~F0~9F~98~80']);
});
