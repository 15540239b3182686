import 'dart:convert';

import '../model/json.dart';
import '../model/values.dart';
import '../tasks/cell.dart';
import '../tasks/scope.dart';

// The keys and times are the same as in the JavaScript client.
const _typingKey = 'typing';
const _sequenceKey = 'typing_seq';

/// Every update goes to all members, so keystrokes cause at most one per interval.
const _sendInterval = Duration(seconds: 3);

/// After this long without a keystroke, the draft counts as abandoned.
const _idleTimeout = Duration(seconds: 5);

/// For a sender that is frozen or disconnected. It exceeds the sum of the other two, the longest gap between updates.
const _receiveTimeout = Duration(seconds: 10);

/// Turns this user's keystrokes into the [overlay] of their room state.
final class TypingSender {
  TypingSender(this._scope);

  final overlay = Cell<Json>(const {});
  final Scope _scope;
  int _sequence = 0;
  Scope? _lastHandle;
  Scope? _throttle;
  Scope? _expiry;

  void keystroke(Scope handle) {
    _lastHandle = handle;
    _expiry?.cancel();
    _expiry = _scope.after(_idleTimeout, stop);
    if (_throttle?.isActive ?? false) return;
    _throttle = _scope.after(_sendInterval);
    overlay.value = {_typingKey: true, _sequenceKey: ++_sequence};
  }

  void release(Scope handle) {
    if (handle == _lastHandle) stop();
  }

  void stop() {
    _expiry?.cancel();
    _throttle?.cancel();
    overlay.value = const {};
  }
}

/// Tracks which users are typing. It uses local timers, because the members' clocks may differ.
final class TypingReceiver {
  TypingReceiver(this._scope);

  final users = Cell<List<String>>(const []);
  final Scope _scope;

  /// A finished timer stays while its signal does, so that other changes do not restart it.
  var _timers = <({String user, String member, String sequence}), Scope>{};

  /// A new signal counts only if it [isLive]. In a member list, it may be from a sender that froze long ago.
  void update(List<RoomUser> others, {required bool isLive}) {
    final before = _timers;
    _timers = {};
    for (final member in others.expand((user) => user.members).where((member) => member.state[_typingKey] == true)) {
      final signal = (user: member.user, member: member.id, sequence: jsonEncode(member.state[_sequenceKey]));
      _timers[signal] =
          before.remove(signal) ?? (isLive ? _scope.after(_receiveTimeout, _publish) : (Scope()..cancel()));
    }
    for (final timer in before.values) {
      timer.cancel();
    }
    _publish();
  }

  void _publish() => users.value = List.unmodifiable({
    for (final MapEntry(key: signal, value: timer) in _timers.entries)
      if (timer.isActive) signal.user,
  });
}
