import '../connection/tokens.dart';
import '../model/exception.dart';
import '../model/message.dart';
import '../model/values.dart';
import '../tasks/cell.dart';
import '../tasks/scope.dart';
import 'typing.dart';

/// What the app sees of a room, built from the server's frames.
final class MemberList {
  MemberList(Scope scope, this._tokens, this._onArrived) : typing = TypingReceiver(scope);

  final snapshot = Cell(const RoomSnapshot(RoomStatus.joining));
  final users = Cell<List<RoomUser>>(const []);
  final others = Cell<List<RoomUser>>(const []);
  final TypingReceiver typing;

  final Tokens _tokens;
  final void Function(Iterable<String> users) _onArrived;
  final _members = <String, Member>{};
  bool _isPartial = false;

  RoomStatus get status => snapshot.value.status;

  /// Keeps the last known members.
  void setStatus(RoomStatus status, [RollcallException? error]) {
    final RoomSnapshot(:members, :total, :me) = snapshot.value;
    snapshot.value = RoomSnapshot(status, members: members, total: total, me: me, error: error);
  }

  /// The next `members` frame starts a list, even if the last one was not finished.
  void expectNewList() => _isPartial = false;

  void receiveList(Message frame) {
    if (!_isPartial) _members.clear();
    _isPartial = frame.more;
    _add(frame.list('members'));
    if (!_isPartial) _publish(frame.field('total'), frame.field('me'), isLive: false);
  }

  void receiveChanges(Message frame) {
    frame.list<String>('left').forEach(_members.remove);
    for (final change in frame.list<Message>('changed')) {
      if (_members[change.field<String>('member')] case Member(:final id, :final user, :final device, :final since)) {
        _members[id] = Member(id, user: user, device: device, state: change.object('state'), since: since);
      }
    }
    _add(frame.list('joined'));
    _publish(frame.field('total'), snapshot.value.me, isLive: true);
  }

  void _add(List<Message> items) {
    final members = [for (final item in items) item.toMember()];
    _members.addAll({for (final member in members) member.id: member});
    _onArrived(members.map((member) => member.user));
  }

  void _publish(int total, String? me, {required bool isLive}) {
    final members = [..._members.values]
      ..sort((a, b) => a.since == b.since ? a.id.compareTo(b.id) : a.since.compareTo(b.since));
    final byUser = <String, List<Member>>{};
    for (final member in members) {
      (byUser[member.user] ??= []).add(member);
    }
    users.value = List.unmodifiable(byUser.entries.map((entry) => RoomUser(entry.key, List.unmodifiable(entry.value))));
    others.value = List.unmodifiable(users.value.where((other) => other.user != _tokens.user));
    snapshot.value = RoomSnapshot(RoomStatus.joined, members: List.unmodifiable(members), total: total, me: me);
    typing.update(others.value, isLive: isLive);
  }
}
