import '../tasks/cell.dart';
import '../tasks/scope.dart';
import 'membership.dart';

/// Lets handles that were rejected with `limit_exceeded` wait until the client has left a room.
final class Vacancies {
  final _count = Cell(0);
  final _waitingJoins = <Scope, String>{};

  int get count => _count.value;

  void add() => _count.value++;

  Future<void> wait(Scope handle, String room, Role role, {required int since}) async {
    if (role.isMember) _waitingJoins[handle] = room;
    try {
      await handle.until([_count], () => count != since);
    } finally {
      _waitingJoins.remove(handle);
    }
  }

  /// An app that joins again by itself may never release the rejected handles, which would keep the user in the room.
  void cancelJoins(String room) {
    for (final handle in _waitingJoins.keys.toList()) {
      if (_waitingJoins[handle] == room) handle.cancel();
    }
  }
}
