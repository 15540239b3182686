import '../model/json.dart';
import '../model/values.dart';
import '../tasks/cell.dart';
import '../tasks/scope.dart';
import '../tasks/shared.dart';
import 'membership.dart';
import 'vacancies.dart';

/// Keeps the constructor out of the public API.
Room roomHandle(String id, Scope scope, Role role, Json? state, Shared<Membership> rooms, Vacancies vacancies) =>
    Room._(id, scope, role, state, rooms, vacancies).._attach();

/// One caller's handle on a room. The client stays in the room until all handles from `join` have left.
///
/// When the handle leaves or the membership ends, its streams emit an empty value and are done. After a rejection
/// with `limit_exceeded` they stay open, and the handle joins again whenever the client leaves another room.
final class Room {
  Room._(this.id, this._scope, this._role, this._state, this._rooms, this._vacancies);

  final String id;
  final Scope _scope;
  final Role _role;
  final Shared<Membership> _rooms;
  final Vacancies _vacancies;
  final _snapshot = Cell(const RoomSnapshot(RoomStatus.joining));
  final _users = Cell<List<RoomUser>>(const []);
  final _others = Cell<List<RoomUser>>(const []);
  final _typing = Cell<List<String>>(const []);

  /// The last state that this handle has set.
  Json? _state;

  /// The current attempt to be in the room.
  late Handle _handle;

  /// The state of the membership, and a member for each tab or device.
  late final LiveValue<RoomSnapshot> snapshot = _snapshot.expose(_scope, () => _handle.last);

  /// The listed members, grouped by user, in the order of each user's first member.
  late final LiveValue<List<RoomUser>> users = _users.expose(_scope, () => const []);

  /// [users] without this client's user, on any device.
  late final LiveValue<List<RoomUser>> others = _others.expose(_scope, () => const []);

  /// The IDs of the [others] who are typing. One that sends no update for 10 s is dropped.
  late final LiveValue<List<String>> typing = _typing.expose(_scope, () => const []);

  Membership? get _held => _handle.scope.isActive && _role.isMember ? _rooms[id] : null;

  /// Replaces this member's state, of up to 1,024 bytes. Call it as often as you like: only the latest is sent.
  void setState(Map<String, Object?> state) {
    if (!_scope.isActive || !_role.isMember) return;
    final frozen = _state = freeze(state);
    _held?.state.wanted.value = frozen;
  }

  /// Call it at every edit. Others see the user [typing] until 5 s after the last one.
  void keystroke() => _held?.typing.keystroke(_handle.scope);

  /// Call it when the message is sent or discarded.
  void stopTyping() => _held?.typing.stop();

  /// Releases this handle, such as in a widget's `dispose`.
  void leave() => _scope.cancel();

  void _attach() {
    final (vacancies, scope) = (_vacancies.count, _scope.child());
    final list = (_rooms.use(id, scope)..hold(_handle = Handle(scope, _role), _state)).list;
    void mirror<T>(Cell<T> source, Cell<T> target, T Function() last) {
      target.value = source.value;
      source.observe(scope, () => target.value = source.value);
      scope.onCancel(() => target.value = last());
    }

    mirror(list.snapshot, _snapshot, () => _handle.last);
    mirror(list.users, _users, () => const <RoomUser>[]);
    mirror(list.others, _others, () => const <RoomUser>[]);
    mirror(list.typing.users, _typing, () => const <String>[]);
    scope.onCancel(() {
      if (!isAtLimit(_handle.last)) return _scope.cancel();
      _scope.spawn(() async {
        await _vacancies.wait(_scope, id, _role, since: vacancies);
        if (_scope.isActive) _attach();
      });
    });
  }
}
