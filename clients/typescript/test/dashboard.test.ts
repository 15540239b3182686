// Tests the operators' dashboard in a real browser, with a cluster of three nodes. CHROMIUM is its path. Without it, this test is skipped.
import { execFileSync } from 'node:child_process';
import { chromium, type Browser } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { Cluster } from './support/cluster.js';

const executablePath = process.env.CHROMIUM;
const binary = process.env.ROLLCALL ?? '';

describe.runIf(executablePath)('the dashboard', () => {
  let cluster: Cluster;
  let browser: Browser;

  beforeAll(async () => {
    cluster = await Cluster.start();
    browser = await chromium.launch({ ...(executablePath && { executablePath }), args: ['--no-sandbox'] });
  });
  afterAll(async () => {
    await browser.close();
    await cluster.stop();
  });

  test('says that a node is missing, and what to do', async () => {
    const [first, , last] = cluster.nodes;
    const token = execFileSync(binary, ['token', 'ops', '--scope', 'admin', '--auth-key', cluster.keyFile], {
      encoding: 'utf8',
    });
    const page = await browser.newPage();
    await page.goto(first.url);
    await page.locator('#token').fill(token.trim());
    await page.locator('#token').press('Enter');
    const health = page.locator('#health');
    await health.filter({ hasText: /^healthy$/ }).waitFor();
    expect(await page.locator('#nodes tr').count()).toBe(3);
    process.kill(last.process, 'SIGKILL');
    const killed = Date.now();
    await health.filter({ hasNotText: 'healthy' }).waitFor();
    console.log(`the dashboard noticed after ${String(Date.now() - killed)} ms`);
    await health.filter({ hasText: 'degraded' }).waitFor();
    await page.locator('#troubles', { hasText: 'Unreachable: n3' }).waitFor();
  });
});
