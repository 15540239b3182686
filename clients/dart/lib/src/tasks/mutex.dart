import 'cell.dart';
import 'scope.dart';

/// Runs tasks one at a time.
final class Mutex {
  final _isHeld = Cell(false);

  Future<void> run(Scope scope, Future<void> Function() task) async {
    await scope.until([_isHeld], () => !_isHeld.value);
    _isHeld.value = true;
    try {
      await task();
    } finally {
      _isHeld.value = false;
    }
  }
}
