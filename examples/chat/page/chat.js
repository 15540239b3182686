import { connect, trackTyping } from 'rollcall-client';

const $ = (selector) => document.querySelector(selector);

const me = await logIn();
const rollcall = connect({
  getToken: async () => {
    const response = await fetch('token', { method: 'POST', body: me });
    if (!response.ok) throw new Error(await response.text());
    return response.text();
  },
});

// The list of friends, with a dot for each.
const time = new Intl.RelativeTimeFormat('en', {
  numeric: 'auto',
  style: 'short',
});
const words = { online: 'online', away: 'away', dnd: 'do not disturb' };

function ago(then) {
  const minutes = Math.round((then - rollcall.now()) / 60_000);
  if (minutes > -1) return 'just now';
  if (minutes > -60) return time.format(minutes, 'minute');
  return minutes > -1440
    ? time.format(Math.round(minutes / 60), 'hour')
    : time.format(Math.round(minutes / 1440), 'day');
}

function detail({ status, text, lastSeen }) {
  if (text) return text;
  if (status === 'offline') return lastSeen ? `last seen ${ago(lastSeen)}` : 'offline';
  return words[status] ?? '';
}

function showFriends() {
  const items = rollcall.friends().map((friend) => {
    const item = document.createElement('li');
    item.className = `dot ${friend.status}`;
    item.append(
      friend.user,
      Object.assign(document.createElement('small'), {
        textContent: detail(friend),
      }),
    );
    return item;
  });
  $('#friends').replaceChildren(...items);
}
rollcall.on('friends', showFriends);
setInterval(showFriends, 60_000);

rollcall.on('connection', (state) => {
  $('#connection').hidden = state === 'connected';
  $('#connection').textContent = state === 'disconnected' ? 'Disconnected. Reload to reconnect.' : 'Connecting …';
});
const showError = ({ message }) => {
  $('#connection').hidden = false;
  $('#connection').textContent = message;
};
rollcall.on('error', showError);

// The manual status is the same in every tab and on every device.
const [status, text] = [$('#me select'), $('#me input')];
$('#me h1').textContent = me;
rollcall.on('status', (mine) => {
  status.value = mine.status;
  // The user may be typing in this field.
  if (document.activeElement !== text) text.value = mine.text ?? '';
});
$('#me').addEventListener('change', () => {
  const mine = rollcall.myStatus();
  // The new status does not expire, so a temporary text must not stay while the user is offline.
  const showOffline = mine?.expiresAt === null && mine.showOffline;
  rollcall.setStatus(status.value, { text: text.value, showOffline }).catch(showError);
});
$('#me').addEventListener('submit', (event) => event.preventDefault());

// The room shows who is typing.
const typing = trackTyping(rollcall.room('chat'));
typing.on('change', ({ users }) => {
  $('#typing').textContent = users.length ? `${users.join(', ')} ${users.length > 1 ? 'are' : 'is'} typing …` : '';
});
$('#write input').addEventListener('input', ({ target }) => (target.value ? typing.keystroke() : typing.stop()));

// Messages go through the app's own backend.
const messages = new EventSource('messages');
function show(className, ...content) {
  const item = Object.assign(document.createElement('li'), { className });
  item.append(...content);
  $('#messages').append(item);
  item.scrollIntoView();
}
messages.addEventListener('message', ({ data }) => {
  const { from, text } = JSON.parse(data);
  show(from === me ? 'mine' : '', Object.assign(document.createElement('b'), { textContent: from }), text);
});
messages.addEventListener('push', ({ data }) => show('push', `push notification to ${JSON.parse(data)}`));
$('#write').addEventListener('submit', (event) => {
  event.preventDefault();
  fetch('messages', {
    method: 'POST',
    body: JSON.stringify({ from: me, text: $('#write input').value }),
  });
  event.target.reset();
  typing.stop();
});

/** Reads the name from the URL (`?alice`), or prompts for it. */
async function logIn() {
  const known = decodeURIComponent(location.search.slice(1));
  if (known) return known;
  const dialog = $('dialog');
  let name = '';
  // The Escape key closes the dialog without a name.
  while (!name) {
    dialog.showModal();
    await new Promise((closed) => dialog.addEventListener('close', closed, { once: true }));
    name = dialog.returnValue && dialog.querySelector('input').value;
  }
  history.replaceState(null, '', `?${encodeURIComponent(name)}`);
  return name;
}
