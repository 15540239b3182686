// Goes online as the user of ROLLCALL_TOKEN, prints what changes, and reads commands from the terminal.
import 'dart:async';
import 'dart:convert';
import 'dart:io';

import 'package:rollcall/rollcall.dart';

const usage =
    'Commands: online|away|dnd|invisible [TEXT], snooze MINUTES, join ROOM, leave ROOM, follow GROUP, suspend, resume, quit';

Future<void> main() async {
  final token = Platform.environment['ROLLCALL_TOKEN'];
  if (token == null) {
    stderr.writeln('Set ROLLCALL_TOKEN, for example to the output of `rollcall token alice --rooms lobby`.');
    exit(2);
  }
  final url = Platform.environment['ROLLCALL_URL'] ?? 'http://127.0.0.1:7700';
  final rollcall = Rollcall([url], getToken: (_) => token, device: 'terminal');
  rollcall.connectionStatus.listen((status) => print(status.name));
  rollcall.friends.listen((friends) => print('friends: ${describe(friends)}'));
  unawaited(rollcall.connect());
  print(usage);

  final rooms = <String, Room>{};
  await for (final line in stdin.transform(utf8.decoder).transform(const LineSplitter())) {
    if (line.trim() == 'quit') break;
    // A status waits for a connection, which must not hold up `resume`.
    unawaited(execute(rollcall, rooms, line.trim().split(' ')).onError<RollcallException>((error, _) => print(error)));
  }
  await rollcall.close();
}

Future<void> execute(Rollcall rollcall, Map<String, Room> rooms, List<String> words) async {
  switch (words) {
    case ['online' || 'away' || 'dnd' || 'invisible', ...final text]:
      await rollcall.setStatus(Status.values.byName(words.first), text: text.join(' '));
    case ['snooze', final minutes] when int.tryParse(minutes) != null:
      final dnd = await rollcall.snooze(Duration(minutes: int.parse(minutes)));
      print('snoozed until ${dnd.snoozeUntil?.toLocal()}');
    case ['join', final id]:
      rooms[id]?.leave();
      final room = rooms[id] = rollcall.join(id);
      room.users.listen((users) => print('$id: ${users.map((entry) => entry.user).join(', ')}'));
    case ['leave', final id]:
      rooms.remove(id)?.leave();
    case ['follow', final id]:
      rollcall.roster(id).listen((roster) => print('$id: ${describe(roster.members)}'));
    case ['suspend']:
      rollcall.suspend();
    case ['resume']:
      rollcall.resume();
    default:
      print(usage);
  }
}

String describe(List<Presence> presences) => presences
    .map((presence) => '${presence.user} is ${presence.status.name}${presence.stale ? ' (stale)' : ''}')
    .join(', ');
