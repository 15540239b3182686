// Shows the largest rooms, and the listed members of the selected one. A member can be removed.
import { menu } from './actions.js';
import { button, element, render, renderOptional, table } from './elements.js';
import { count, time } from './format.js';
import { describe, isAborted, request } from './server.js';

/** @import { Room, RoomMember } from './api.js' */

const ROOMS = 10;
/** The largest page that the API returns. */
const MEMBERS = 1000;

let openRoom = '';
/** Counts requests, so that only the response to the latest one is shown. */
let latestRequest = 0;

/** @param {Room} room */
function roomItem({ room, total }) {
  const toggle = () => {
    openRoom = room === openRoom ? '' : room;
    void refresh();
  };
  const attributes = { 'aria-expanded': String(room === openRoom), 'data-key': room };
  return element('li', button([`${room} `, element('small', `(${count(total)})`)], toggle, '', attributes));
}

/** @param {string} room @param {RoomMember} member @param {number} index */
function memberRow(room, { user, device, state, since }, index) {
  const remove = {
    label: 'Remove from room',
    title: `Remove ${user} from ${room}?`,
    consequence: 'The user leaves the room on all devices. They can rejoin if their token permits the room.',
    isDestructive: true,
    method: 'DELETE',
    path: `/v1/rooms/${encodeURIComponent(room)}/users/${encodeURIComponent(user)}`,
    done: `${user} was removed from ${room}.`,
    refresh,
  };
  const actions = menu(`member ${String(index)} ${room} ${user}`, user, [remove]);
  return [user, device, element('code', JSON.stringify(state)), time(since), actions];
}

export async function refresh() {
  const [id, room] = [++latestRequest, openRoom];
  try {
    const [{ rooms }, inside] = /** @type {[{rooms: Room[]}, {total: number, members: RoomMember[]} | null]} */ (
      await Promise.all([
        request(`/v1/rooms?limit=${String(ROOMS)}`),
        room ? request(`/v1/rooms/${encodeURIComponent(room)}?limit=${String(MEMBERS)}`) : null,
      ])
    );
    if (id !== latestRequest) return;
    renderOptional('rooms', rooms.map(roomItem));
    const rows = (inside?.members ?? []).map((member, index) => memberRow(room, member, index));
    render('members', rows.length ? table('Members', ['User', 'Device', 'State', 'Since', 'Actions'], rows) : []);
    const summary = inside ? `Members of ${room}: ${count(inside.total)} (${count(rows.length)} shown).` : '';
    renderOptional('rooms-note', rooms.length ? summary : 'No room has members.');
    if (!inside?.total) openRoom = '';
  } catch (error) {
    if (id === latestRequest && !isAborted(error)) renderOptional('rooms-note', `Cannot update: ${describe(error)}`);
  }
}

export function clear() {
  openRoom = '';
  for (const id of ['rooms', 'rooms-note', 'members']) render(id, []);
}
