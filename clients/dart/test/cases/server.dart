// The platform's transport, against the node that run.dart has started.
import 'package:rollcall/rollcall.dart';

import '../support/harness.dart';
import '../support/scripted.dart';

const _url = String.fromEnvironment('ROLLCALL_URL');

void _connected(String name, Future<void> Function(Rollcall alice, Rollcall bob) body) => test(name, () async {
  final alice = Rollcall([_url], getToken: (_) => const String.fromEnvironment('ROLLCALL_TOKEN'));
  final bob = Rollcall([_url], getToken: (_) => const String.fromEnvironment('BOB_TOKEN'));
  try {
    await (alice.connect(), bob.connect()).wait;
    await body(alice, bob);
  } finally {
    await (alice.close(), bob.close()).wait;
  }
});

/// HTTP calls do not retry, and a node on a busy machine can be unavailable for a moment.
Future<T> _retried<T>(Future<T> Function() call) => call().onError<RollcallException>(
  (error, _) => Future.delayed(error.retryAfter!, () => _retried(call)),
  test: (error) => error.retryAfter != null,
);

void serverTests() {
  _connected('profiles and presences load beside an invalid ID', (alice, _) async {
    final errors = alice.errors.where((error) => error.code == 'invalid_request').take(2).toList();
    record(alice.profile('not valid'));
    record(alice.presence('not valid'));
    await (
      alice.profile('alice').firstWhere((profile) => profile?.name == 'café 🎲'),
      alice.presence('alice').firstWhere((presence) => presence?.status == Status.online),
      _retried(() => alice.setProfile(name: 'café 🎲')),
      errors,
    ).wait;
    await _retried(alice.deleteProfile);
    await alice.profile('alice').firstWhere((profile) => profile == const Profile('alice'));
  });

  _connected('group members are listed across pages, for members only', (alice, bob) async {
    expect(await _retried(() => alice.groupMembers('acme').length), 150);
    final online = await _retried(() => alice.groupMembers('acme', statuses: {Status.online, Status.away}).toList());
    expect(online.every((presence) => presence.user == 'alice'), true);
    expect(await outcomeOf(_retried(() => bob.groupMembers('acme').length)), 'forbidden');
  });

  _connected('strangers in a room see names, and a state that was set during a suspension', (alice, bob) async {
    await _retried(() => bob.setProfile(name: 'Bob'));
    final (room, bobsRoom) = (alice.join('lobby'), bob.join('lobby'));
    await room.others.firstWhere((others) => others.isNotEmpty);
    await alice.profile('bob', room: 'lobby').firstWhere((profile) => profile?.name == 'Bob');
    await (bob..suspend()).connectionStatus.contains(ConnectionStatus.suspended);
    bobsRoom.setState({'x': 1.5});
    bob.resume();
    await room.snapshot.firstWhere((snapshot) => snapshot.members.any((member) => member.state['x'] == 1.5));
  });

  _connected('half an emoji is replaced, and a long text is rejected', (alice, _) async {
    expect(await outcomeOf(alice.setStatus(Status.online, text: 'x' * 600)), 'invalid_request');
    await alice.setStatus(Status.online, text: '\\ud83c 🎲 ${'🎲'.substring(0, 1)}');
    await alice.presence('alice').firstWhere((presence) => presence?.text == '\\ud83c 🎲 \ufffd');
  });

  for (final (url, code) in [(_url, 'unauthenticated'), ('$_url/wrong', 'unreachable')]) {
    test('a failed handshake reports $code', () async {
      final client = Rollcall([url], getToken: (_) => tokenOf('alice'));
      final outcome = outcomeOf(client.connect());
      await client.errors.firstWhere((error) => error.code == code);
      await client.close();
      expect(await outcome, 'closed');
    });
  }
}
