// The HTML that a reader copies into their own page.
import { create } from './dom.js';
import { ROOM } from './link.js';

const HTML = `<!doctype html>
<meta name="viewport" content="width=device-width">
<style>:root { color-scheme: light dark; font-family: system-ui; padding: 1rem }</style>
<script type="module" src="${location.origin}/rollcall.js"></script>

<rollcall-provider token="TOKEN">
  <rollcall-status-menu details></rollcall-status-menu>
  <rollcall-friends badge></rollcall-friends>
  <rollcall-avatar-stack room="${ROOM}"></rollcall-avatar-stack>
  <input id="message" aria-label="Message">
  <rollcall-typing room="${ROOM}" for="message"></rollcall-typing>
</rollcall-provider>

<div id="cursors"></div>
<script type="module">
  const room = document.querySelector("rollcall-provider").client.room("${ROOM}");
  onpointermove = ({ x, y }) => room.set({ x: 100 * x / innerWidth, y: 100 * y / innerHeight });
  room.on("change", () => document.querySelector("#cursors").replaceChildren(...room.others.map(draw)));

  function draw({ user, members: [{ state }] }) {
    const cursor = Object.assign(document.createElement("mark"), { textContent: user });
    Object.assign(cursor.style, { position: "fixed", left: state.x + "%", top: state.y + "%" });
    return cursor;
  }
</script>`;

/**
 * Shows the HTML, with its tag names and strings highlighted.
 * @param {HTMLElement} code
 */
export function showSnippet(code) {
  const parts = HTML.split(/("[^"]*"|<\/?[\w-]+>?)/);
  code.append(
    ...parts.map((part, i) => (i % 2 ? create('span', part.startsWith('<') ? 'tag' : 'string', part) : part)),
  );
}
