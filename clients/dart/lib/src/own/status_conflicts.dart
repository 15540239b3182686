import '../model/exception.dart';
import '../model/values.dart';
import 'status_write.dart';

/// Allows for latency, and for the difference between the clocks of two nodes.
const _expiryTolerance = Duration(seconds: 1);

/// Limits the unconfirmed writes that are remembered during an outage.
const _sentMax = 16;

/// Detects that the user has chosen a status elsewhere since a write was made.
final class StatusConflicts {
  StatusConflicts(this._serverTime);

  final DateTime Function() _serverTime;

  /// Writes that may have taken effect, and that the server has not reported back. Oldest first.
  final _sent = <StatusWrite>[];
  ManualStatus? _last;
  int _choices = 0;

  /// Counts the changes that were neither an expiry nor this client's write.
  int get choices => _choices;

  /// Whether [write] must wait for the server's current status.
  bool appliesTo(StatusWrite write) => !write.isAlwaysSent && _last != null;

  /// Whether [value] sets the expiry or the text of a user who is invisible, and whom no own write is about to show.
  bool isEdit(ManualStatus value, Duration? expiresIn, List<StatusWrite> waiting) =>
      _last?.status == Status.invisible &&
      (expiresIn != null || (value.text != null && value.text != _last?.text)) &&
      waiting.followedBy(_sent).every((write) => write.hides || write.result.isCompleted);

  /// Throws if [write] would override a choice. Otherwise, it counts as sent.
  void beforeSend(StatusWrite write) {
    if (!write.isAlwaysSent && write.choicesSeen != _choices) {
      throw const RollcallException(
        'conflict',
        'The status was changed elsewhere while this one waited. Set it again.',
      );
    }
    _sent
      ..remove(write)
      ..add(write);
    if (_sent.length > _sentMax) _sent.removeAt(0);
  }

  void onRejected(StatusWrite write) => _sent.remove(write);

  /// [assumed] stands in for a `setting` frame that has not arrived yet.
  void onConfirmed(StatusWrite write, ManualStatus? assumed) {
    _sent.retainWhere((other) => other == write);
    _last = assumed ?? _last;
  }

  void receive(ManualStatus status) {
    final before = _last;
    _last = status;
    if (before == null || before == status) return;
    final own = _sent.lastIndexWhere((write) => write.produces(status));
    if (own >= 0) {
      _sent[own].choicesSeen = _choices;
      _sent.removeRange(0, own + 1);
    } else {
      _sent.removeWhere((write) => write.result.isCompleted);
      if (!_isExpiry(before, status)) _choices++;
    }
  }

  bool _isExpiry(ManualStatus before, ManualStatus after) =>
      after == const ManualStatus(Status.online) &&
      (before.expiresAt?.isBefore(_serverTime().add(_expiryTolerance)) ?? false);
}
